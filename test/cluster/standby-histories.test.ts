/** Tests what linked clusters report and allow after one of them has lost data, or has been left behind. */
import { describe, expect, it } from 'vitest';
import { RingkeepError } from '../../src/common/errors.ts';
import { promote, rejoin, switchOver, Target } from '../../src/link/index.ts';
import type { TestCluster } from '../../src/testing/index.ts';
import { runInProcess } from '../support/in-process-command.ts';
import {
  clusterWithShortLog,
  contentsOf,
  memberOf,
  Pair,
  restartWithCopy,
  signal,
  startPair,
  temporaryCluster,
} from '../support/linked-pair.ts';
import { soon } from '../support/wait.ts';

const KEYS = Array.from({ length: 40 }, (_, at) => `key${at}`);
const FRAGILE = { nodes: 2, replicationFactor: 1, partitions: 4 };

/** Starts two linked clusters whose nodes have the only replicas, and stops the service once the standby has all keys. */
async function fragilePair(): Promise<{ pair: Pair; clusters: [TestCluster, TestCluster] }> {
  const clusters = await Promise.all([temporaryCluster(FRAGILE), temporaryCluster(FRAGILE)]);
  const pair = new Pair(clusters[0].url, clusters[1].url);
  await Promise.all(KEYS.map((key) => pair.eu.client.put(key, 1)));
  await (await pair.follow())();
  return { pair, clusters };
}

/** Loses the node with a standby's position row, or the other one. Resolves with what `recover` has said beforehand. */
async function loseNode(cluster: TestCluster, hasPosition = false): Promise<string> {
  const node = cluster.nodes.find((each) => (each === cluster.leaderOf('position')) === hasPosition)!;
  await node.kill();
  return soon(async () => {
    const { status, stderr } = await runInProcess(
      'recover',
      node.id,
      '--allow-empty',
      '--yes',
      '--url',
      cluster.url,
    );
    expect(status).toBe(0);
    return stderr;
  });
}

describe('a standby that was recovered', () => {
  it('is incomplete for every command, even without a service, and then copies again', async () => {
    const { pair, clusters } = await fragilePair();
    const session = pair.eu.client.session();
    await pair.eu.client.get(KEYS[0]!, { session });
    expect(await loseNode(clusters[1])).toContain('This standby is then incomplete');
    const reason = /may have lost keys in the recovery/;
    expect(await pair.status()).toMatchObject({
      state: 'copying',
      relation: 'incomplete',
      completeBefore: null,
      waitingFor: expect.stringMatching(reason),
    });
    await expect(pair.us.client.waitFor(session.token, { timeoutMs: 3_000 })).rejects.toThrow(reason);
    await expect(promote(pair.us, { signal })).rejects.toThrow(reason);
    await expect(switchOver(pair.eu, pair.us, { signal })).rejects.toThrow(reason);
    expect([await pair.eu.readRole(), await pair.us.readRole()]).toMatchObject([
      { kind: 'primary' },
      { kind: 'standby' },
    ]);

    pair.serve();
    await soon(async () => expect((await pair.status()).state).toBe('following'));
    expect(await pair.us.client.count()).toBe(KEYS.length);
    await pair.us.client.waitFor(session.token);
  });

  it('needs a confirmation for the new copy if it has lost its position too', async () => {
    const { pair, clusters } = await fragilePair();
    await loseNode(clusters[1], true);
    expect((await pair.status()).waitingFor).toMatch(/lost its position.*--copy-again/);
    await expect(pair.add()).rejects.toThrow(/may have the only copy/);
    expect(await pair.add(true, async () => {})).toBe(true);
    pair.serve();
    await pair.expectSame();
  });

  it('copies again by itself if a running service remembers the lost position', async () => {
    const { pair, clusters } = await fragilePair();
    pair.serve();
    await pair.eu.client.put('followed', 1);
    const { copiedAt } = await pair.caughtUp();
    await loseNode(clusters[1], true);
    await soon(async () => expect((await pair.position()).copiedAt).toBeGreaterThan(copiedAt!));
    await pair.expectSame();
  });

  it('does not copy a primary again that has lost data too', async () => {
    const { pair, clusters } = await fragilePair();
    pair.us.client.salvage();
    for (const cluster of clusters) await loseNode(cluster);
    const before = await contentsOf(pair.us.client);
    pair.serve({ copyAgain: true });
    await soon(async () => expect((await pair.position()).isRolledBack).toBe(true));
    expect(await pair.status()).toMatchObject({ state: 'gap', relation: 'incomplete' });
    expect(await contentsOf(pair.us.client)).toEqual(before);
  });
});

describe('a step', () => {
  it('is refused if a rollback has given its version to another position', async () => {
    const standby = await clusterWithShortLog(2 ** 30);
    const pair = new Pair((await temporaryCluster()).url, standby.url('r1'));
    await pair.add();
    const rollBackAndWrite = async (time: number): Promise<Target> => {
      await restartWithCopy(standby, '.saved', '');
      const target = new Target(pair.us);
      await target.write({ ...(await soon(() => target.read(signal)))!, time }, [], signal);
      return target;
    };
    await restartWithCopy(standby, '', '.saved');
    const [stale, current] = [await rollBackAndWrite(1), await rollBackAndWrite(2)];
    expect(stale.version).toBe(current.version);
    await expect(stale.write(stale.position!, [], signal)).rejects.toMatchObject({ code: 'CONFLICT' });
    expect((await pair.position()).time).toBe(2);
  });
});

it('finds a standby incomplete whose data is older than its position', async () => {
  const standby = await clusterWithShortLog(2 ** 30);
  const pair = new Pair((await temporaryCluster()).url, standby.url('r1'));
  await (await pair.follow())();
  await restartWithCopy(standby, '', '.saved');
  const stop = pair.serve();
  await Promise.all(KEYS.map((key) => pair.eu.client.put(key, 1)));
  await pair.caughtUp();
  const ends = await pair.us.logEnds(signal);
  await soon(async () =>
    expect((await pair.position()).own!.marks.every(([index], at) => index >= ends[at]!.index)).toBe(true),
  );
  await stop();
  const position = await pair.position();
  await restartWithCopy(standby, '.saved', '');
  // This is the state after the disk with the position row was saved later than the others.
  const us = memberOf('us', standby.url('r1'));
  await us.readRole();
  const target = new Target(us);
  await target.read(signal);
  await target.write(position, [], signal);
  expect(await pair.status()).toMatchObject({
    state: 'copying',
    waitingFor: expect.stringContaining('us was rolled back'),
  });
  pair.serve();
  await soon(async () => expect((await pair.status()).state).toBe('following'));
  expect(await us.client.count()).toBe(KEYS.length);
});

it('lets a running service continue after a rollback has undone a split of the standby', async () => {
  const standby = await clusterWithShortLog(2 ** 30);
  const pair = new Pair((await temporaryCluster()).url, standby.url('r1'));
  const fill = (value: number) => Promise.all(KEYS.map((key) => pair.eu.client.put(key, value)));
  await pair.follow();
  await restartWithCopy(standby, '', '.saved');
  await soon(() => pair.us.client.admin.splitPartitions());
  await fill(1);
  await pair.caughtUp();
  await restartWithCopy(standby, '.saved', '');
  await fill(2);
  await new Pair(pair.urls[0], pair.urls[1]).expectSame();
});

it('advises promoting the later copy if a rollback has made each cluster the standby of the other', async () => {
  const standby = await clusterWithShortLog(2 ** 30);
  const pair = new Pair((await temporaryCluster()).url, standby.url('r1'));
  await pair.follow();
  await restartWithCopy(standby, '', '.saved');
  await soon(() => switchOver(pair.eu, pair.us, { signal }));
  await pair.us.client.put('later', 1);
  await pair.caughtUp(pair.eu);
  await restartWithCopy(standby, '.saved', '');
  await soon(async () =>
    expect((await pair.status()).waitingFor).toContain('run `ringkeep standby promote eu`'),
  );
  await promote(pair.eu, { signal });
  expect((await pair.status()).waitingFor).toContain('standby rejoin us --of eu');
  await new Pair(pair.urls[1], pair.urls[0]).rejoin();
  await pair.expectSame();
  expect(await pair.us.client.get('later')).toBe(1);
});

describe('a primary that was recovered', () => {
  it('points to its standby, whose data only a confirmed command erases', async () => {
    const { pair, clusters } = await fragilePair();
    expect(await loseNode(clusters[0])).toContain('The standby us may have those writes');
    expect(await pair.status()).toMatchObject({
      state: 'gap',
      relation: 'diverged',
      waitingFor: expect.stringContaining('us may have the only copy'),
    });
    const add = ['standby', 'add', clusters[1].url, '--of', clusters[0].url, '--copy-again'];
    await expect(new Pair(clusters[1].url, clusters[0].url).rejoin()).rejects.toThrow(
      /already a standby.*only copy/,
    );
    await expect(runInProcess(...add)).rejects.toThrow(/only copy.*--yes/);
    pair.serve({ copyAgain: true });
    await soon(async () =>
      expect((await pair.eu.client.admin.health()).problems).toContainEqual(
        expect.objectContaining({ kind: 'link_gap', action: expect.stringContaining('only copy') }),
      ),
    );
    expect(await pair.us.client.count()).toBe(KEYS.length);
    expect(await runInProcess(...add, '--yes')).toMatchObject({ status: 0 });
    await pair.expectSame();
  });

  it('stops a copy that was ordered before the recovery', async () => {
    const { pair, clusters } = await fragilePair();
    pair.us.client.salvage();
    await pair.add(true);
    await loseNode(clusters[0]);
    pair.serve();
    await soon(async () => expect((await pair.position()).isRolledBack).toBe(true));
    expect(await pair.us.client.count()).toBe(KEYS.length);
  });

  it('stops a copy whose pages have waited for the recovery', async () => {
    const { pair, clusters } = await fragilePair();
    pair.us.client.salvage();
    await pair.add(true);
    const members = pair.connect();
    const { runner } = members[0].context;
    const submit = runner.submit.bind(runner);
    let recovery: Promise<unknown> | undefined;
    runner.submit = async (spec) => {
      if (spec.scan) {
        recovery ??= loseNode(clusters[0]);
        await recovery;
      }
      return submit(spec);
    };
    pair.serve({}, members);
    await soon(async () => expect((await pair.position()).isRolledBack).toBe(true));
    expect(await pair.us.client.count()).toBe(KEYS.length);
  });

  it('does not replace the data of its predecessor without a confirmation', async () => {
    const { pair, clusters } = await fragilePair();
    await promote(pair.us, { signal });
    await loseNode(clusters[1]);
    const refuse = (reason: unknown): Promise<never> =>
      Promise.reject(new RingkeepError('CANCELLED', `${reason}`));
    await expect(rejoin(pair.eu, pair.us, { save: refuse, giveUp: refuse, signal })).rejects.toThrow(
      /us may have lost keys/,
    );
    await pair.eu.client.put('still writable', 1);
    expect(await pair.rejoin()).toMatchObject({ lost: ['+still writable'], copiesEverything: true });
  });
});

describe('a second standby', () => {
  async function startThree(): Promise<{ pair: Pair; second: Pair; urls: string[] }> {
    const { pair, clusters } = await startPair();
    const third = await temporaryCluster();
    const second = new Pair(clusters[0].url, third.url);
    await pair.follow();
    await second.follow();
    return { pair, second, urls: [...clusters, third].map(({ url }) => url) };
  }

  it('asks before it is promoted past a later primary, and can follow that one', async () => {
    const { pair, second, urls } = await startThree();
    await pair.eu.client.put('a', 1);
    await second.caughtUp();
    await switchOver(pair.eu, pair.us, { signal });
    await soon(async () => expect((await second.us.readRole()).term).toBe(2));
    await expect(promote(second.us, { signal })).rejects.toThrow(/has not followed the primary of term 2/);
    const moved = new Pair(urls[2]!, urls[1]!);
    expect((await moved.status()).waitingFor).toContain('standby rejoin eu --of us');
    expect(await moved.rejoin()).toMatchObject({ copiesEverything: true });
    moved.serve();
    await moved.expectSame(moved.eu);
  });

  it('is advised to stay if it was further than another one that was promoted too', async () => {
    const { pair, clusters } = await startPair();
    const second = new Pair(clusters[0].url, (await temporaryCluster()).url);
    await (await pair.follow())();
    await pair.eu.client.put('a', 1);
    await second.follow();
    for (const { us } of [pair, second]) await promote(us, { signal });
    const [lesser, further] = [pair.urls[1], second.urls[1]];
    expect((await new Pair(further, lesser).status()).waitingFor).toContain('rejoin us --of eu');
    expect((await new Pair(lesser, further).status()).waitingFor).toContain('rejoin eu --of us');
  });

  it('follows again after a switch-over, a switch back and a rejoin', async () => {
    const { pair, second, urls } = await startThree();
    await switchOver(pair.eu, pair.us, { signal });
    await switchOver(pair.us, pair.eu, { signal });
    await pair.eu.client.put('after', 1);
    expect((await second.status()).waitingFor).toContain('standby rejoin us --of eu');
    expect(await new Pair(urls[2]!, urls[0]!).rejoin()).toMatchObject({
      lostWrites: 'unknown',
      copiesEverything: true,
    });
    await second.expectSame();
  });
});
