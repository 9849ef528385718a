/** Reads clusters that know that their data is outdated or incomplete. */
import { expect, it } from 'vitest';
import type { RingkeepClient } from '../../src/client/index.ts';
import { promote } from '../../src/link/index.ts';
import { backup, temporaryFolder } from '../support/backup-command.ts';
import { runInProcess } from '../support/in-process-command.ts';
import { signal, startPair } from '../support/linked-pair.ts';
import { soon } from '../support/wait.ts';

/** A read that is retried fails only after this time. */
const OPTIONS = { timeoutMs: 500 };

async function expectRefusals(db: RingkeepClient, reason: string): Promise<void> {
  const reads: Record<string, () => Promise<unknown>> = {
    get: () => db.get('a', OPTIONS),
    quorum: () => db.get('a', { ...OPTIONS, read: 'quorum' }),
    session: () => db.get('a', { ...OPTIONS, read: 'session', session: db.session() }),
    bounded: () => db.get('a', { ...OPTIONS, read: 'stale', maxStalenessMs: 1_000 }),
    getMany: () => db.getMany(['a', 'b', 'c', 'd', 'e'], OPTIONS),
    scan: () => db.scan('', OPTIONS)[Symbol.asyncIterator]().next(),
    count: () => db.count('', OPTIONS),
    transaction: () => db.transaction((tx) => tx.get('a'), OPTIONS),
    snapshot: () => db.snapshot(OPTIONS),
  };
  await Promise.all(
    Object.entries(reads).map(([name, read]) => expect(read(), name).rejects.toThrow(reason)),
  );
}

const exportOf = (url: string, ...flags: string[]): ReturnType<typeof runInProcess> =>
  runInProcess('export', '--all-keyspaces', '--url', url, ...flags);

it('refuses the reads of a deposed primary, except those that ask for what it has', async () => {
  const { pair, eu, us, clusters } = await startPair();
  await eu.put('a', 'old');
  await pair.follow();
  await promote(pair.us, { signal });
  await us.delete('a');
  await soon(() => expect(eu.get('a')).rejects.toMatchObject({ code: 'READ_ONLY' }));
  await pair.eu.readRole();
  await pair.eu.awaitRole(signal);
  for (const mode of ['routed', 'direct'] as const) {
    const db = clusters[0].connect({ mode });
    await expectRefusals(db, 'no longer the primary');
    expect(await db.get('a', { read: 'stale' })).toBe('old');
  }
  await expect(eu.watch('')[Symbol.asyncIterator]().next()).rejects.toMatchObject({ code: 'READ_ONLY' });
  await expect(exportOf(clusters[0].url)).rejects.toThrow('--salvage');
  expect((await exportOf(clusters[0].url, '--salvage')).stdout).toContain('"old"');
  const { stderr } = await backup('create', '--to', temporaryFolder(), '--url', clusters[0].url);
  expect(stderr).toContain('has replaced this cluster');

  await pair.rejoin();
  await pair.caughtUp(pair.eu);
  expect(await soon(() => eu.get('a'))).toBeUndefined();
});

it('refuses the reads of a standby until each copy is complete', async () => {
  const { pair, eu, us, clusters } = await startPair();
  await eu.put('a', 1);
  await pair.add();
  for (const mode of ['routed', 'direct'] as const)
    await expectRefusals(clusters[1].connect({ mode, circuitBreaker: false }), 'no complete copy');
  expect(await us.get('a', { read: 'stale' })).toBeUndefined();
  await expect(exportOf(clusters[1].url)).rejects.toThrow('--salvage');

  const stop = pair.serve();
  expect(await us.get('a')).toBe(1);
  await stop();

  await pair.add(true);
  await pair.us.awaitRole(signal);
  await expect(us.get('a', OPTIONS)).rejects.toThrow('no complete copy');
  const salvaged = await exportOf(clusters[1].url, '--salvage');
  expect([salvaged.stdout, salvaged.stderr]).toEqual([
    expect.stringContaining('"a"'),
    expect.stringContaining('may lack any key'),
  ]);
  await promote(pair.us, { force: true, signal });
  expect(await us.get('a')).toBe(1);
});
