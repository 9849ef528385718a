/** Tests that `ringkeep` accepts the command lines of the compose files and the systemd units. */
import { readFileSync } from 'node:fs';
import { expect, it } from 'vitest';
import { parse } from 'yaml';
import { parseServer } from './command-line.ts';

const read = (path: string): string => readFileSync(new URL(`../../deploy/${path}`, import.meta.url), 'utf8');

function servicesOf(path: string): Record<string, { image: string; command: string[] }> {
  return parse(read(path).replace(/\$\{\w+:-([^}]*)\}/g, '$1'), { merge: true }).services;
}

it.each([
  ['compose.yaml', 4],
  ['compose/compose.yaml', 5],
  ['compose-secure/compose.yaml', 5],
])('accepts the command lines of %s', async (path, count) => {
  const own = Object.values(servicesOf(path)).filter(
    ({ image, command }) => image === 'ringkeep' && ['node', 'router'].includes(command[0]!),
  );
  expect(own).toHaveLength(count);
  for (const { command } of own) expect((await parseServer(command)).httpListen).toBe('0.0.0.0:9400');
});

it('accepts the command line of the gateway, whose port is checked, and published only on loopback', async () => {
  const { gateway } = servicesOf('compose.yaml');
  expect(await parseServer(gateway!.command)).toMatchObject({ listen: '0.0.0.0:7480', insecure: true });
  expect(gateway).toMatchObject({
    ports: ['127.0.0.1:7480:7480'],
    healthcheck: { test: expect.arrayContaining(['http://127.0.0.1:7480/healthz']) },
  });
});

it.each([
  ['node', 1],
  ['router', 2],
])('accepts the examples in the unit of a %s', async (kind, count) => {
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
