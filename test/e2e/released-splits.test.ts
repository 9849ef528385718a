/** The released SDKs and commands at the first split, as docs/reference/compatibility.md#after-a-split describes them. */
import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { parseStatus } from '../../src/admin/model/index.ts';
import { type RingkeepClient, type RingkeepError, Session } from '../../src/client/index.ts';
import { grpcConnector } from '../../src/wire/dial/index.ts';
import { makeHello } from '../../src/wire/protocol/index.ts';
import { openCluster } from '../support/cluster.ts';
import { runProgram } from '../support/command.ts';
import { keyInSlice } from '../support/keys-in-slice.ts';
import { BEFORE_GATE, LAST_RELEASE } from '../support/releases.ts';
import { INSTALL_MS, makeProject } from '../support/user-project.ts';
import { soon } from '../support/wait.ts';

const MOVED = keyInSlice(2, 4);

/** Resolves with the error code and the advice with which some work ends. */
const endOf = (work: Promise<unknown>): Promise<string> =>
  work.then(
    () => 'success',
    ({ code, message }: RingkeepError) => `${code}, ${message.includes('upgrade it') ? 'upgrade' : message}`,
  );

describe.each([BEFORE_GATE, LAST_RELEASE])('$commit', (release) => {
  const hasTransactions = release === LAST_RELEASE;
  let project: string;
  beforeAll(async () => {
    project = await makeProject(release.packed);
  }, INSTALL_MS);
  afterAll(() => rmSync(project, { recursive: true, force: true }));

  async function connectReleased(url: string, mode: string): Promise<RingkeepClient> {
    const { connect } = await import(
      pathToFileURL(join(project, 'node_modules/ringkeep/dist/package/client.js')).href
    );
    const db: RingkeepClient = connect(url, { mode });
    onTestFinished(() => db.destroy());
    return db;
  }

  it.each(['routed', 'direct'])(
    'ends all work of a %s client, which the present SDK continues',
    async (mode) => {
      const cluster = await openCluster({ partitions: 2 });
      const [db, old, idle] = [
        cluster.connect(),
        await connectReleased(cluster.url, mode),
        await connectReleased(cluster.url, mode),
      ];
      await idle.put(MOVED, 'before', { ack: 'leader' });
      const watch = old.keyspace('watched').watch('');
      await watch.ready();
      const tokens = { session: idle.defaultSession.token, watch: watch.token };
      const lock = await old.lock('lock', { ttlMs: 3_000 });
      let counted = 0;
      const count = async () => {
        for (; ; counted++) await old.keyspace('counted').increment(MOVED);
      };
      const ends: Record<string, Promise<string>> = {
        writer: endOf(count()),
        watch: endOf(watch[Symbol.asyncIterator]().next()),
      };
      if (hasTransactions) {
        await old.queue('stored').send('message');
        const consumer = old.keyspace('watched').consume('', { group: 'group' }, () => {});
        ends.worker = endOf(old.queue('empty').consume(() => {}).done);
        ends.group = endOf(consumer.done);
        await consumer.ready();
      }
      const status = parseStatus(
        await grpcConnector.adminStatus(cluster.address, makeHello({ role: 'client' }), 30_000),
      );
      expect(status.oldClients?.[0]).toMatchObject({ protocol: release.protocol });
      await expect(db.admin.splitPartitions({ partitions: 3 })).rejects.toThrow(/client/);

      await db.admin.splitPartitions({ partitions: 3, force: true });
      ends.get = endOf(idle.get(MOVED));
      ends.unsplit = endOf(idle.get(keyInSlice(1, 2), { read: 'stale' }));
      ends.count = endOf(idle.count(''));
      if (hasTransactions) ends.transaction = endOf(idle.transaction((tx) => tx.get(MOVED)));
      const seen: Record<string, string> = {};
      for (const [name, end] of Object.entries(ends)) void end.then((text) => (seen[name] = text));
      await soon(() =>
        expect(seen).toEqual(
          Object.fromEntries(Object.keys(ends).map((name) => [name, 'WRONG_CLUSTER, upgrade'])),
        ),
      );
      await soon(() => expect(lock.signal.aborted).toBe(true));
      expect(await endOf((await connectReleased(cluster.url, mode)).get(MOVED))).toBe(
        'VERSION_MISMATCH, upgrade',
      );

      expect([counted, counted + 1]).toContain(Number(await db.keyspace('counted').get(MOVED)));
      expect(await db.get(MOVED, { read: 'session', session: Session.from(tokens.session) })).toBe('before');
      await (await db.lock('lock', { ttlMs: 30_000 })).release();
      await db.keyspace('watched').put(MOVED, 'after');
      const resumed = db.keyspace('watched').watch('', { from: tokens.watch })[Symbol.asyncIterator]();
      expect((await resumed.next()).value).toMatchObject({ key: MOVED, value: 'after' });
      await resumed.return?.();
      if (!hasTransactions) return;
      const values: unknown[] = [];
      const handle = ({ value }: { value: unknown }) => void values.push(value);
      const consumers = [
        db.queue('stored').consume(handle),
        db.keyspace('watched').consume('', { group: 'group' }, handle),
      ];
      await soon(() => expect(values.sort()).toEqual(['after', 'message']));
      await Promise.all(consumers.map((consumer) => consumer.close()));
    },
  );

  it('fails data commands and the backup service with the advice to upgrade', async () => {
    const cluster = await openCluster({ nodes: 1, partitions: 1 });
    await cluster.connect().admin.splitPartitions({ partitions: 2 });
    const program = join(project, 'node_modules/ringkeep/bin/ringkeep.js');
    const backup = ['backup', 'run', '--to', join(project, 'backups')];
    for (const args of [['get', MOVED], ...(hasTransactions ? [backup] : [])]) {
      const { status, stderr } = await runProgram(process.execPath, [program, ...args, '--url', cluster.url]);
      expect(stderr).toMatch(/have been split.*upgrade it/);
      expect(status).toBeGreaterThan(0);
    }
  });
});
