/** Installs a copy of examples/graphql as its README says, and uses the server over HTTP, with the README's queries. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { cpSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { type IncomingMessage, request } from 'node:http';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest';
import { openCluster } from '../support/cluster.ts';
import { INSTALL, INSTALL_MS, ROOT, runIn } from '../support/user-project.ts';
import { soon } from '../support/wait.ts';

const SOURCE = join(ROOT, 'examples/graphql');
const README = readFileSync(join(SOURCE, 'README.md'), 'utf8');
const [QUERY = '', SUBSCRIPTION = '', MUTATION = ''] = README.match(/(?<=-d 'query=)[^']+/g)!;
let directory: string;

beforeAll(async () => {
  directory = mkdtempSync(join(tmpdir(), 'ringkeep-graphql-'));
  cpSync(SOURCE, directory, { recursive: true, filter: (path) => !path.endsWith('node_modules') });
  const manifest = join(directory, 'package.json');
  writeFileSync(manifest, readFileSync(manifest, 'utf8').replace('file:../..', `file:${ROOT}`));
  await runIn(directory, 'npm', INSTALL);
}, INSTALL_MS);
afterAll(() => rmSync(directory, { recursive: true, force: true }));

interface Answer {
  readonly data: { readonly directory: { readonly people: unknown[]; readonly next: string | null } };
  readonly errors?: { readonly message: string }[];
}

async function startServer(clusterUrl: string) {
  const env = { ...process.env, RINGKEEP_URL: clusterUrl, PORT: '0' };
  const child = spawn(process.execPath, ['server.mjs'], { cwd: directory, env });
  onTestFinished(() => void child.kill('SIGKILL'));
  const output = { stdout: '', stderr: '' };
  for (const name of ['stdout', 'stderr'] as const)
    child[name].on('data', (chunk) => {
      output[name] += chunk;
    });
  const lines = (start: string) => output.stdout.split('\n').filter((line) => line.startsWith(start));
  await soon(() => expect(lines('listening'), output.stderr).toHaveLength(1));
  const url = /http:\S+/.exec(output.stdout)![0];
  return {
    lines,
    async ask(query: string): Promise<Answer> {
      const response = await fetch(url, { method: 'POST', body: new URLSearchParams({ query }) });
      return (await response.json()) as Answer;
    },
    async subscribe() {
      const headers = { accept: 'text/event-stream', 'content-type': 'application/x-www-form-urlencoded' };
      const sent = request(url, { method: 'POST', headers }).end(`query=${SUBSCRIPTION}`);
      const [response] = (await once(sent, 'response')) as [IncomingMessage];
      let text = '';
      response.on('data', (chunk) => {
        text += chunk;
      });
      const changes = () =>
        (text.match(/(?<=^data: )\{.*/gm) ?? []).map((json) => JSON.parse(json).data.personChanged);
      return { response, changes };
    },
    async stop(signal: NodeJS.Signals): Promise<void> {
      child.kill(signal);
      expect([await once(child, 'close'), output.stderr]).toEqual([[0, null], '']);
    },
  };
}

it('reads the managers of a page with one call, pages, and explains mistakes', async () => {
  const server = await startServer((await openCluster({ nodes: 1 })).url);
  const { people, next } = (await server.ask(QUERY)).data.directory;
  expect(people).toEqual([
    { name: 'Ada', manager: null },
    { name: 'Alan', manager: { name: 'Ada' } },
    { name: 'Barbara', manager: { name: 'Grace' } },
    { name: 'Edsger', manager: { name: 'Grace' } },
  ]);
  const rest = await server.ask(`{ directory(after: "${next}") { people { id } next } }`);
  expect(rest.data.directory).toEqual({ people: [{ id: 'grace' }], next: null });
  const pair = await server.ask('{ a: person(id: "nobody") { name } b: person(id: "ada") { name } }');
  expect(pair.data).toEqual({ a: null, b: { name: 'Ada' } });
  for (const [query, message] of [
    [MUTATION.replace('"tony"', '"ada"'), 'id is taken'],
    [MUTATION.replace('tony@', 'ADA@'), 'address is taken'],
    ['{ person(id: "") { name } }', 'an id must'],
    ['{ directory(first: 0) { next } }', 'first must'],
    ['{ directory(after: "x") { next } }', 'cursor'],
  ])
    expect((await server.ask(query!)).errors?.[0]?.message).toContain(message);
  await server.stop('SIGINT');
  expect(server.lines('getMany')).toEqual(['getMany ["ada","grace"]', 'getMany ["nobody","ada"]']);
});

it("sends another server's changes, and ends a watch with its subscriber or at shutdown", async () => {
  const { url } = await openCluster({ nodes: 1 });
  const [server, other] = await Promise.all([startServer(url), startServer(url)]);
  const [staying, leaving] = [await server.subscribe(), await server.subscribe()];
  leaving.response.destroy();
  await soon(() => expect(server.lines('watch ended')).toHaveLength(1));

  const expected: unknown[] = [];
  for (const [mutation, change] of [
    [MUTATION, { id: 'tony', person: { name: 'Tony', manager: { name: 'Alan' } } }],
    ['mutation { removePerson(id: "alan") }', { id: 'alan', person: null }],
    [MUTATION.replaceAll('tony', 'tony2'), { id: 'tony2', person: { name: 'Tony', manager: null } }],
  ] as const) {
    expect((await other.ask(mutation)).errors).toBeUndefined();
    expected.push(change);
    await soon(() => expect(staying.changes()).toEqual(expected));
  }
  await Promise.all([once(staying.response, 'end'), server.stop('SIGTERM'), other.stop('SIGTERM')]);
  expect(server.lines('watch ended')).toHaveLength(2);
});
