/** Tests that versions, and so fencing tokens, rise after any promotion. */
import { describe, expect, it, vi } from 'vitest';
import type { RingkeepClient } from '../../src/client/index.ts';
import { INDEX_JUMP_FROM_MAX, INDEX_JUMP_GAP } from '../../src/common/limits.ts';
import { findUnreadyVersions, indexesOf, promote, rejoin } from '../../src/link/index.ts';
import { Pair, signal, startPair, temporaryCluster } from '../support/linked-pair.ts';
import { soon } from '../support/wait.ts';

const KEYS = Array.from({ length: 24 }, (_, at) => `key${at}`);

/** Writes to all partitions, and resolves with the versions. */
async function issue(db: RingkeepClient): Promise<number[]> {
  return (await Promise.all(KEYS.map((key) => db.put(key, 1)))).map(({ version }) => version);
}

async function expectAbove(db: RingkeepClient, earlier: readonly number[]): Promise<void> {
  expect(Math.min(...(await issue(db)))).toBeGreaterThan(Math.max(...earlier));
}

async function lowestIndexOf(pair: Pair): Promise<number> {
  return Math.min(...indexesOf(await pair.us.logEnds(signal)));
}

describe('a promotion raises the versions', () => {
  it('of a standby whose service has never run', async () => {
    const { pair, eu, us } = await startPair();
    await eu.admin.raiseVersions(9 * INDEX_JUMP_GAP);
    await pair.add();
    const earlier = await issue(eu);
    const promotion = await promote(pair.us, { force: true, signal });
    expect(promotion.areVersionsHigher).toBe(true);
    await expectAbove(us, earlier);
    expect(await promote(pair.us, { signal })).toEqual(promotion);
  });

  it('directly after a rejoin, with a node down, and the former primary then follows without a copy', async () => {
    const { pair, eu, us, clusters } = await startPair({ nodes: 3 });
    await (await pair.follow())();
    await promote(pair.us, { signal });
    const earlier = await issue(us);
    await pair.rejoin();
    await clusters[0].nodes[1]!.kill();
    expect(await promote(pair.eu, { signal })).toMatchObject({ term: 3, areVersionsHigher: true });
    await expectAbove(eu, earlier);

    // The node returns afterwards: it gets a snapshot, and as a leader it would lack the log since the promotion.
    const lost = { save: async () => {}, giveUp: expect.fail, signal };
    expect(await rejoin(pair.us, pair.eu, lost)).toMatchObject({ copiesEverything: false });
    await clusters[0].nodes[1]!.restart();
    await soon(async () => expect(await findUnreadyVersions(pair.eu, earlier)).toBeNull());
  });

  it('of a deposed primary above those of its successor', async () => {
    const { pair, eu, us } = await startPair();
    await pair.follow();
    await promote(pair.us, { signal });
    await soon(async () => expect((await pair.eu.readRole()).kind).toBe('deposed'));
    const earlier = await issue(us);
    expect(await promote(pair.eu, { force: true, signal })).toMatchObject({ areVersionsHigher: true });
    await expectAbove(eu, earlier);
  });

  it.each([0, 1])(
    'of one standby above those of another that was promoted before (first: %i)',
    async (first) => {
      const [primary, ...standbys] = await Promise.all([1, 2, 3].map(() => temporaryCluster()));
      const pairs = standbys.map(({ url }) => new Pair(primary!.url, url));
      const stops = [await pairs[0]!.follow(), await pairs[1]!.follow()];
      await soon(async () => expect((await pairs[0]!.position()).hasOtherStandbys).toBe(true));
      await stops[1 - first]!();
      await issue(pairs[first]!.eu.client);
      await pairs[first]!.caughtUp();
      await stops[first]!();
      await promote(pairs[first]!.us, { signal });
      const earlier = await issue(pairs[first]!.us.client);
      expect(await promote(pairs[1 - first]!.us, { signal })).toMatchObject({ areVersionsHigher: true });
      await expectAbove(pairs[1 - first]!.us.client, earlier);
    },
  );

  it('or asks, if they cannot rise any further', async () => {
    const { pair, eu } = await startPair();
    await eu.admin.raiseVersions(INDEX_JUMP_FROM_MAX);
    await pair.add();
    const stop = pair.serve();
    await pair.caughtUp();
    await stop();
    await expect(promote(pair.us, { signal })).rejects.toThrow(/fencing tokens of us may be lower/);
    const confirm = vi.fn(async () => {});
    expect(await promote(pair.us, { confirm, signal })).toMatchObject({ areVersionsHigher: false });
    expect(confirm).toHaveBeenCalledOnce();
  });
});

describe('a standby stays above a primary whose versions jump', () => {
  it('three times while the link is down, without a jump of its own', async () => {
    const { pair, eu, us } = await startPair();
    await (await pair.follow())();
    for (let jumps = 0; jumps < 3; jumps++) await eu.admin.raiseVersions(Math.max(...(await issue(eu))));
    const [earlier, before] = [await issue(eu), await lowestIndexOf(pair)];
    await promote(pair.us, { signal });
    expect(await lowestIndexOf(pair)).toBeLessThan(before + 1_000);
    await expectAbove(us, earlier);
  });

  it('by any distance while the service runs, and otherwise that is refused', async () => {
    const { pair, eu, us } = await startPair();
    const above = 20 * INDEX_JUMP_GAP;
    await pair.add();
    await expect(eu.admin.raiseVersions(above)).rejects.toThrow(/standby us, whose service does not run/);
    const stop = await pair.follow();
    await soon(() => eu.admin.raiseVersions(above));
    const earlier = await issue(eu);
    await soon(async () => expect(await lowestIndexOf(pair)).toBeGreaterThan(above));
    await stop();
    await promote(pair.us, { signal });
    await expectAbove(us, earlier);
  });
});

it('tells whether the way back is safe, without changing anything', async () => {
  const { pair, us } = await startPair({ nodes: 3 });
  await (await pair.follow())();
  await promote(pair.us, { signal });
  await pair.rejoin();
  const versions = await issue(us);
  expect(await findUnreadyVersions(pair.eu, versions)).toMatch(/^eu to raise the versions of /);
  expect(Math.max(...indexesOf(await pair.eu.logEnds(signal)))).toBeLessThan(INDEX_JUMP_GAP);
  pair.serve();
  await soon(async () => expect(await findUnreadyVersions(pair.eu, versions)).toBeNull());
  expect(Math.min(...indexesOf(await pair.eu.logEnds(signal)))).toBeGreaterThan(Math.max(...versions));
});
