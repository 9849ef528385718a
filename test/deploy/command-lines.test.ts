/** The command lines of the compose files and of the systemd units are ones that `ringkeep` takes. */
import { readFileSync } from 'node:fs';
import { expect, it } from 'vitest';
import { parse } from 'yaml';
import { parseServer } from './command-line.ts';

const read = (path: string): string => readFileSync(new URL(`../../deploy/${path}`, import.meta.url), 'utf8');

it.each([
  ['compose.yaml', 4],
  ['compose/compose.yaml', 5],
])('takes those of %s', async (path, count) => {
  const text = read(path).replace(/\$\{\w+:-([^}]*)\}/g, '$1');
  const services = Object.values<{ image: string; command: string[] }>(parse(text, { merge: true }).services);
  const own = services.filter(({ image }) => image === 'ringkeep');
  expect(own).toHaveLength(count);
  for (const { command } of own) expect((await parseServer(command)).httpListen).toBe('0.0.0.0:9400');
});

it.each([
  ['node', 1],
  ['router', 2],
])('takes the examples of the unit of a %s', async (kind, count) => {
  const text = read(`systemd/ringkeep-${kind}.service`);
  const [, start = '', variable] = /^ExecStart=\S+ ringkeep (.*) \$(\w+)$/m.exec(text) ?? [];
  const examples = [...text.matchAll(new RegExp(`^# +${variable}=(.*)$`, 'gm'))];
  expect(examples).toHaveLength(count);
  for (const [, args] of examples) await parseServer(`${start} ${args}`.split(' '));
});

it.each([
  ['router --topolgy=etcd://a:2379', /unknown option '--topolgy/],
  ['router --topology=etdc://a:2379', /the topology location must be/],
  ['router --topology=etcd://a:2379 --listen=0.0.0.0:7400 --insecure', /set --advertise/],
  ['node --data=d --router=a:7400', /required option '--id/],
  ['node --id=n1 --data=d --router=a', /write HOST:PORT/],
  ['node --id=n1 --data=d --router=a:7400 --listen=0.0.0.0:7401 --advertise=n1:7401', /--insecure/],
])('refuses %s', async (line, reason) => {
  await expect(parseServer(line.split(' '))).rejects.toThrow(reason);
});
