/** What exports, imports, restores and `clear` do with the keyspaces of regions and standbys. */
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { linkRegions, type TestCluster, type TestRegionLinks } from '../../src/testing/index.ts';
import type { CommandResult } from '../support/command.ts';
import { runInProcess } from '../support/in-process-command.ts';
import { temporaryCluster } from '../support/linked-pair.ts';
import { ShellUser } from '../support/shell-user.ts';
import { soon } from '../support/wait.ts';

/** Two regions, and the commands that restore their backup and import their export. */
interface Saved {
  readonly eu: TestCluster;
  readonly us: TestCluster;
  readonly links: TestRegionLinks;
  readonly restore: string;
  readonly load: string;
}

function run({ url }: TestCluster, line: string): Promise<CommandResult> {
  return runInProcess(...line.split(' '), '--url', url);
}

async function write(cluster: TestCluster, value: string): Promise<void> {
  const db = cluster.connect();
  await db.shared('s').put('k', value);
  await db.shared('s').add('n');
}

async function stateOf(cluster: TestCluster): Promise<unknown[]> {
  const shared = cluster.connect().shared('s');
  return [await shared.get('k'), await shared.total('n')];
}

/** Starts two regions, and takes a backup and an export of eu with the state `['old', 2]`. */
async function start(): Promise<Saved> {
  const { home } = new ShellUser();
  const [backups, file] = [join(home, 'backups'), join(home, 'all.jsonl')];
  const [eu, us] = [await temporaryCluster(), await temporaryCluster()];
  const links = await linkRegions({ eu, us });
  await eu.connect().put('plain', 'old');
  await eu.connect().shared('s').add('n');
  await write(us, 'old');
  await links.settle();
  await run(eu, `backup create --to ${backups}`);
  await run(eu, `export --all-keyspaces ${file}`);
  return { eu, us, links, restore: `backup restore --from ${backups} --yes`, load: `import ${file}` };
}

it('leaves the shared data and the links of a region as they are', async () => {
  const { eu, us, links, restore, load } = await start();
  await write(us, 'new');
  await links.settle();
  for (const cluster of [eu, us]) {
    const db = cluster.connect();
    for (const line of [`${load} --partial`, `${restore} --overwrite`, `${restore} --clean`]) {
      await db.put('plain', 'new');
      const { status, stdout, stderr } = await run(cluster, line);
      expect(status, line).toBe(line.startsWith(load) ? 0 : 3);
      expect(stdout + stderr, line).toContain('stay as they are, because this cluster is region');
      expect([await db.get('plain'), await stateOf(cluster)], line).toEqual(['old', ['new', 3]]);
    }
  }
  const { status, stdout } = await run(us, `${load} --json`);
  expect([status, JSON.parse(stdout)]).toMatchObject([1, { imported: 1, linkRows: 5 }]);
  for (const keyspace of ['@regions', '@region:eu', '@region:us'])
    for (const line of [
      'clear --all --keyspace',
      `${load} --from-keyspace`,
      `${load} --from-keyspace @region:us --keyspace`,
      `${restore} --clean --keyspace`,
      `${restore} --overwrite --prefix plain --as-keyspace`,
    ])
      await expect(run(eu, `${line} ${keyspace}`), line).rejects.toThrow(/other regions depend on/);
  await run(eu, `${restore} --keyspace @region:us --as-keyspace copy`);
  expect(await eu.connect().keyspace('copy').count()).toBe(2);
  expect((await run(eu, 'export --all-keyspaces --no-snapshot')).stderr).toContain(
    'shared keyspaces may lack keys',
  );
  await write(eu, 'last');
  await links.settle();
  expect(await stateOf(us)).toEqual(['last', 4]);
});

it('goes on from an export or a backup after the loss of all regions', async () => {
  const { links, restore, load } = await start();
  await links.close();
  const [eu2, us2] = [await temporaryCluster(), await temporaryCluster()];
  await run(eu2, load);
  await run(us2, restore);
  await expect(linkRegions({ eu2, us2 })).rejects.toThrow(/region remove eu us/);
  for (const cluster of [eu2, us2]) {
    for (const line of [load, `${restore} --overwrite`])
      await expect(run(cluster, line)).rejects.toThrow('existing keys of the shared data');
    expect(await stateOf(cluster)).toEqual(['old', 2]);
    await expect(write(cluster, 'early')).rejects.toMatchObject({ code: 'READ_ONLY' });
  }
  for (const name of ['eu', 'us'])
    await expect(run(eu2, `region remove ${name} --yes`)).rejects.toThrow(/remove all of them here: eu us/);
  for (const _ of ['first', 'repeated'])
    expect(JSON.parse((await run(eu2, 'region remove eu us --yes --json')).stdout)).toEqual({
      heirs: { eu: null, us: null },
    });
  await expect(run(eu2, 'region run --name eu')).rejects.toThrow(/new name/);

  await linkRegions({ eu2, us2 });
  await soon(async () =>
    expect(JSON.parse((await run(us2, 'region status --json')).stdout)).toMatchObject({
      region: 'us2',
      links: [{ state: 'following' }, { state: 'following' }],
    }),
  );
  await soon(async () => expect(await stateOf(us2)).toEqual(['old', 2]));
  await write(us2, 'new');
  await soon(async () => expect(await stateOf(eu2)).toEqual(['new', 3]));
  expect(await eu2.connect().shared('s').getEntry('k')).toMatchObject({ conflicts: [] });
});

it('keeps the position of a former standby', async () => {
  const [cluster, file] = [await temporaryCluster(), join(new ShellUser().home, 'all.jsonl')];
  const state = cluster.connect().keyspace('@standby');
  await state.put('position', 'old');
  await run(cluster, `export --all-keyspaces ${file}`);
  await state.put('position', 'new');
  expect((await run(cluster, `import ${file}`)).stdout).toMatch(
    /imported 0 records.*1 of standbys or regions left out/,
  );
  for (const line of [`import ${file} --from-keyspace`, 'clear --all --keyspace'])
    await expect(run(cluster, `${line} @standby`)).rejects.toThrow(/position of this cluster's link/);
  expect(await state.get('position')).toBe('new');
});
