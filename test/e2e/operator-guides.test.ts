/** Runs the examples of the guides to a local cluster, importing, exporting and splitting, and checks their effects. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { openCluster } from '../support/cluster.ts';
import { commandsOf, followPage, ManualReader } from '../support/manual-examples.ts';

const CUSTOMERS = 'email,name,zip\nada@example.com,Ada,01234\nbob@example.com,Bob,98765\n';
const PASSWORD = 'correct horse';
const PRINT_GREETING = `import { connect } from 'ringkeep';
const db = connect(process.env.RINGKEEP_URL);
console.log(await db.get('greeting'));
await db.close();`;

const withoutFirstLine = (code: string): string => commandsOf(code).slice(1).join('\n');

/** Runs the `up` with which a block begins, on a free port because other tests may use the default one. Returns its URL. */
async function startOwnCluster(reader: ManualReader, code: string): Promise<string> {
  onTestFinished(async () => void (await reader.run('down')));
  const output = await reader.shell(commandsOf(code)[0]!, { '--background': '--background --port 0' });
  reader.env.RINGKEEP_URL = /ringkeeps?:\S+/.exec(output)![0];
  return reader.env.RINGKEEP_URL;
}

/** Starts a cluster, and returns a client of it and a reader whose commands use it. */
async function setUp() {
  const cluster = await openCluster({ nodes: 1, partitions: 2 });
  const reader = new ManualReader();
  reader.env.RINGKEEP_URL = cluster.url;
  return { db: cluster.connect(), reader };
}

it('runs the examples of docs/operate/import.md', async () => {
  const { reader } = await setUp();
  reader.write('customers.csv', CUSTOMERS);
  let output = '';
  await followPage('docs/operate/import.md', [
    {
      begins: 'ringkeep import customers.csv',
      async run(code) {
        output = await reader.shell(code);
      },
    },
    { begins: '{"email"', run: async (code) => expect(output.slice(-code.length - 1)).toBe(`\n${code}`) },
  ]);
});

it('runs the examples of docs/operate/splitting.md', async () => {
  const { db, reader } = await setUp();
  const step = (begins: string, splits: object) => ({
    begins,
    async run(code: string) {
      await reader.shell(code);
      expect(await db.admin.status()).toMatchObject({ splits });
    },
  });
  await followPage('docs/operate/splitting.md', [
    step('ringkeep split --plan', { partitions: 4 }),
    step('ringkeep split --partitions', { partitions: 26 }),
    step('ringkeep split --show', { state: 'idle' }),
    step('ringkeep split --automatic', { settings: { automatic: true } }),
  ]);
});

it('runs the examples of docs/operate/export.md', async () => {
  const { db, reader } = await setUp();
  const users = db.keyspace('users');
  await users.put('ada', { born: 1815 });
  /** Runs a block that exports and imports, and deletes the key in between. */
  const restoresKey = async (code: string): Promise<void> => {
    const importAt = code.indexOf('ringkeep import');
    await reader.shell(code.slice(0, importAt));
    await users.delete('ada');
    await reader.shell(code.slice(importAt));
    expect(await users.get('ada')).toEqual({ born: 1815 });
  };
  await followPage('docs/operate/export.md', [
    { begins: 'ringkeep export backup.jsonl --all-keyspaces\n', run: restoresKey },
    {
      begins: 'ringkeep export backup.jsonl --all-keyspaces --no-snapshot',
      run: (code) => reader.shell(code),
    },
    { begins: 'ringkeep keyspaces', run: restoresKey },
    {
      begins: 'ringkeep import backup.jsonl --from-keyspace',
      async run(code) {
        await restoresKey(code);
        expect(await db.keyspace('users-copy').get('ada')).toEqual({ born: 1815 });
      },
    },
    {
      begins: 'ringkeep export --keyspace users --values-only',
      run: async (code) => void expect(await reader.shell(code)).toContain('{"born":1815}'),
    },
  ]);
});

it('runs the examples of docs/operate/local.md', { timeout: 400_000 }, async () => {
  const { db, reader } = await setUp();
  const secure = new ManualReader();
  let secureUrl = '';
  await followPage('docs/operate/local.md', [
    {
      begins: 'ringkeep up --background',
      async run(code) {
        const owner = new ManualReader();
        await startOwnCluster(owner, code);
        // `--follow` runs until it is interrupted.
        expect(await owner.shell(withoutFirstLine(code), { '--follow': '' })).toMatch(
          /take writes.*5 nodes run/s,
        );
      },
    },
    {
      begins: 'ringkeep put user:1',
      async run(code) {
        expect(await reader.shell(code)).toContain('{"name":"Ada"}');
        expect(await db.getMany(['user:1', 'session:7', 'visits'])).toEqual([undefined, 'active', 1]);
      },
    },
    {
      begins: 'ringkeep up --secure',
      async run(code) {
        secureUrl = await startOwnCluster(secure, code);
        secure.write('app.mjs', PRINT_GREETING);
        expect(await secure.shell(withoutFirstLine(code))).toMatch(/^hello$/m);
        await secure.ok('user add ada --role admin --password-file -', { input: PASSWORD });
      },
    },
    {
      begins: 'ringkeep login ada',
      async run(code) {
        const ada = new ManualReader({ 'ringkeeps://db.example.com:7400': secureUrl });
        ada.write('ca.crt', readFileSync(join(secure.home, 'ringkeep-data/certs/ca.crt')));
        expect(await ada.terminal(code, [PASSWORD])).toContain('hello');
      },
    },
  ]);
});
