/** Tests promotions, switch-overs and rejoining, also when they are interrupted. */
import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { connectPrimary } from '../../src/client/index.ts';
import { RingkeepError } from '../../src/common/errors.ts';
import { type Member, promote, rejoin, removeStandby, switchOver, Target } from '../../src/link/index.ts';
import { NodeCore } from '../../src/node/core/index.ts';
import { Participant } from '../../src/node/core/transactions/participant.ts';
import { linkStandby } from '../../src/testing/index.ts';
import {
  clusterWithShortLog,
  contentsOf,
  loseLog,
  Pair,
  signal,
  startPair,
  temporaryCluster,
} from '../support/linked-pair.ts';
import { keyIn, stallCommit } from '../support/unfinished-transactions.ts';
import { soon } from '../support/wait.ts';

const [X, Y] = [keyIn(0, 'x'), keyIn(1, 'y')];
const READ_ONLY = { code: 'READ_ONLY', outcome: 'not_applied' };
const interruption = (): RingkeepError => new RingkeepError('UNAVAILABLE', 'interrupted by the test');

/** Makes a command fail once, just before it gives a cluster the role `kind`. */
function interruptBefore(member: Member, kind: string): void {
  const changeRole = member.changeRole.bind(member);
  member.changeRole = (change) => {
    if (change.kind !== kind) return changeRole(change);
    member.changeRole = changeRole;
    return Promise.reject(interruption());
  };
}

/** Makes a switch-over lose both clusters just before it gives `dying` the role `kind`, as if its process had died. */
function dyingSwitchOver(pair: Pair, dying: 'eu' | 'us', kind: string): Promise<unknown> {
  const members = pair.connect();
  let isDead = false;
  for (const member of members) {
    const changeRole = member.changeRole.bind(member);
    member.changeRole = (change) => {
      isDead ||= member.name === dying && change.kind === kind;
      return isDead ? Promise.reject(interruption()) : changeRole(change);
    };
  }
  return switchOver(...members, { signal });
}

describe('a promotion', () => {
  it('keeps all writes before its time, raises fencing tokens, and lets no late step through', async () => {
    const { pair, eu, us } = await startPair();
    const stop = await pair.follow();
    const kept = eu.session();
    await eu.put('kept', 1, { session: kept });
    const keptAt = Date.now();
    await soon(async () => expect((await pair.position()).time).toBeGreaterThan(keptAt));
    await stop();
    const paused = new Target(pair.us);
    const lost = eu.session();
    const { version } = await eu.put('lost', 1, { session: lost });
    const lostAt = Date.now();
    await expect(us.waitFor(lost.token, { timeoutMs: 200 })).rejects.toMatchObject({
      code: 'DEADLINE_EXCEEDED',
    });

    const promotion = await promote(pair.us, { signal });
    expect(promotion).toMatchObject({ term: 2, areVersionsHigher: true });
    expect(promotion.completeBefore).toBeGreaterThan(keptAt);
    expect(promotion.completeBefore).toBeLessThanOrEqual(lostAt);
    expect((await us.put('new', 1)).version).toBeGreaterThan(version + 1e9);
    await expect(paused.write((await paused.read(signal))!, [], signal)).rejects.toMatchObject(READ_ONLY);
    await us.waitFor(kept.token);
    await expect(us.waitFor(lost.token)).rejects.toMatchObject({ code: 'WRITE_LOST' });
    expect(await promote(pair.us, { signal })).toEqual(promotion);

    await pair.rejoin();
    await expect(eu.waitFor(lost.token)).rejects.toThrow(/begin a new session/);
  });

  it('is noticed by the service, which fences the old primary for good', async () => {
    const primary = await clusterWithShortLog(2 ** 30);
    const pair = new Pair(primary.url('r1'), (await temporaryCluster()).url);
    const stop = await pair.follow();
    await promote(pair.us, { signal });
    await soon(() => expect(pair.eu.client.put('a', 1)).rejects.toMatchObject(READ_ONLY));
    expect((await pair.status()).waitingFor).toContain('standby rejoin eu --of us');
    await stop();
    await primary.kill('r1');
    rmSync(join(primary.directory, 'r1'), { recursive: true });
    await primary.router('r1', { initialNodes: 1, replicationFactor: 1 });
    await soon(async () => expect((await primary.client('r1').admin.status()).links?.role).toBe('deposed'));
    await expect(promote(pair.eu, { signal })).rejects.toThrow(/add --force/);
    expect(await promote(pair.eu, { force: true, signal })).toMatchObject({
      term: 3,
      areVersionsHigher: true,
    });
  });

  it('is recommended when an empty cluster has replaced the primary', async () => {
    const { pair, clusters } = await startPair();
    await pair.follow();
    const rebuilt = new Pair((await temporaryCluster()).url, clusters[1].url);
    expect((await rebuilt.status()).waitingFor).toContain('standby promote us` if its primary is lost');
    await expect(rebuilt.add(true)).rejects.toThrow(/only a cluster without links/);
    await expect(new Pair(rebuilt.urls[1], rebuilt.urls[0]).rejoin()).rejects.toThrow(/was never linked/);
  });

  it('takes a standby that is still copying only by force, and then promises no writes', async () => {
    const { pair, us } = await startPair();
    await pair.add();
    await expect(promote(pair.eu, { signal })).rejects.toThrow(/only a standby can be promoted/);
    await expect(promote(pair.us, { signal })).rejects.toThrow(/still copying/);
    expect(await promote(pair.us, { force: true, signal })).toEqual({
      term: 2,
      completeBefore: null,
      areVersionsHigher: true,
    });
    await us.put('a', 1);
    expect(await pair.rejoin()).toMatchObject({ lostWrites: 'unknown', copiesEverything: true });
  });
});

describe('a switch-over', () => {
  it('loses no write of programs that reconnect, in both directions', async () => {
    const clusters = await Promise.all([temporaryCluster({ nodes: 3 }), temporaryCluster({ partitions: 5 })]);
    const link = await linkStandby(...clusters);
    const state = { isOn: true, count: 0, version: 0 };
    const program = (async () => {
      while (state.isOn) {
        await using db = await connectPrimary(
          clusters.map(({ url }) => url),
          { requestTimeoutMs: 60_000 },
        );
        try {
          for (; state.isOn; state.count++) {
            const { version } = await db.put('token', 1);
            expect(version).toBeGreaterThan(state.version);
            state.version = version;
            await db.transact([X, Y].map((key) => ({ type: 'increment', key })));
          }
        } catch (error) {
          expect(error).toMatchObject(READ_ONLY);
        }
      }
    })();
    for (const next of [1, 0]) {
      await link.switchOver();
      expect(link.primary).toBe(clusters[next]);
      const { count } = state;
      await soon(() => expect(state.count).toBeGreaterThan(count));
    }
    state.isOn = false;
    await program;
    await link.settle();
    for (const cluster of clusters)
      expect(await cluster.connect().getMany([X, Y])).toEqual([state.count, state.count]);
  });

  it('keeps the write of a leader that learns its role late', async () => {
    const { pair, eu, us } = await startPair();
    await pair.follow();
    const { onTopology } = NodeCore.prototype;
    const held: (() => void)[] = [];
    const spy = vi.spyOn(NodeCore.prototype, 'onTopology').mockImplementation(function (
      this: NodeCore,
      topology,
    ) {
      if (topology.clusterId === pair.eu.id) held.push(() => onTopology.call(this, topology));
      else onTopology.call(this, topology);
    });
    onTestFinished(() => spy.mockRestore());
    const switching = switchOver(...pair.connect(), { signal });
    await soon(() => expect(held).not.toEqual([]));
    const { time } = await pair.position();
    await soon(async () => {
      const position = await pair.position();
      expect(position.promotion !== undefined || position.time > time).toBe(true);
    });
    await eu.put('late', 1);
    spy.mockRestore();
    for (const deliver of held) deliver();
    await switching;
    expect(await us.get('late')).toBe(1);
  });

  it('gives the retry of an applied write its receipt', async () => {
    const { pair, eu, clusters } = await startPair();
    await pair.add();
    const onCommit = vi.spyOn(Participant.prototype, 'onCommit').mockImplementation(() => {});
    onTestFinished(() => onCommit.mockRestore());
    const committing = eu.transact(
      [X, Y].map((key) => ({ type: 'increment', key })),
      { timeoutMs: 60_000 },
    );
    await soon(() => expect(onCommit).toHaveBeenCalled());
    await pair.eu.changeRole({ kind: 'switching', primary: pair.us.entry });
    await clusters[0].nodes[0]!.kill();
    onCommit.mockRestore();
    await clusters[0].nodes[0]!.restart();
    expect(await committing).toMatchObject({ applied: true });
  });

  it('stops no write without a service, and reopens the primary if the standby falls behind', async () => {
    const { pair, eu } = await startPair();
    await (await pair.follow())();
    const changeRole = pair.eu.changeRole.bind(pair.eu);
    const spy = vi.spyOn(pair.eu, 'changeRole').mockImplementationOnce(async (change) => {
      await eu.put('unfollowed', 1);
      return changeRole(change);
    });
    await expect(switchOver(pair.eu, pair.us, { waitMs: 200, signal })).rejects.toThrow(
      /eu takes writes again/,
    );
    await eu.put('after', 1);
    spy.mockClear();
    await expect(switchOver(pair.eu, pair.us, { waitMs: 200, signal })).rejects.toThrow(
      /that the service runs/,
    );
    await expect(switchOver(pair.us, pair.eu, { signal })).rejects.toThrow(/name the primary first/);
    expect(spy).not.toHaveBeenCalled();
  });

  it('is cancelled by the service if its command has died before the decision', async () => {
    const { pair, eu } = await startPair();
    await pair.add();
    await pair.eu.changeRole({ kind: 'switching', primary: pair.us.entry });
    await pair.eu.awaitRole(signal);
    await expect(eu.put('a', 1)).rejects.toMatchObject(READ_ONLY);
    pair.serve({ abandonedMs: 100 });
    await soon(() => eu.put('a', 1));
    await expect(pair.eu.changeRole({ kind: 'deposed' })).rejects.toMatchObject({ code: 'CONFLICT' });
  });

  it('is not taken for unfinished when the successor has become the standby of a third cluster', async () => {
    const { pair, clusters } = await startPair();
    await pair.follow();
    await promote(pair.us, { signal });
    await soon(async () => expect((await pair.eu.readRole()).kind).toBe('deposed'));
    const next = new Pair(clusters[1].url, (await temporaryCluster()).url);
    await next.follow();
    await switchOver(next.eu, next.us, { signal });
    await expect(switchOver(pair.eu, pair.us, { signal })).rejects.toThrow(/name the primary first/);
    expect((await pair.status()).waitingFor).toContain('standby rejoin');
  });

  it.each(['promoting', 'primary'])(
    'reopens the primary if the standby cannot take the role %s',
    async (kind) => {
      const { pair, eu, us } = await startPair();
      await pair.follow();
      interruptBefore(pair.us, kind);
      await expect(switchOver(pair.eu, pair.us, { signal })).rejects.toThrow(/eu takes writes again/);
      const session = eu.session();
      await eu.put('after', 1, { session });
      await us.waitFor(session.token);
      await pair.expectSame();
      expect(await switchOver(pair.eu, pair.us, { signal })).toMatchObject({ term: 2 });
    },
  );

  it('is cancelled by the service if its command has died after deposing the primary', async () => {
    const { pair, eu, us } = await startPair();
    const stop = await pair.follow();
    await expect(dyingSwitchOver(pair, 'us', 'primary')).rejects.toThrow(/unfinished/);
    await stop();
    for (const { admin } of [eu, us]) expect((await admin.health()).health).toBe('degraded');
    pair.serve({ abandonedMs: 100 });
    await soon(() => eu.put('a', 1));
    await pair.expectSame();
  });

  it.each(['standby', 'primary'])(
    'is not assumed if a former %s is rejoining a cluster that was rolled back to be its standby',
    async (former) => {
      const { pair, eu } = await startPair();
      await (await pair.follow())();
      await pair.eu.readRole();
      const standbys = former === 'primary' ? pair.eu.role.standbys : [];
      await pair.eu.changeRole({ kind: 'deposed', primary: pair.us.entry, standbys });
      if (former === 'primary') {
        const target = new Target(pair.eu);
        await target.read(signal);
        const rejoining = { source: pair.us.id, rejoin: { term: 2, ends: [] } };
        await target.write({ ...(await pair.position()), ...rejoining }, [], signal);
      }
      pair.serve({ abandonedMs: 0 });
      await delay(2_000);
      await expect(eu.put('a', 1)).rejects.toMatchObject(READ_ONLY);
    },
  );

  it('says that it is unfinished if it cannot reopen the primary', async () => {
    const { pair } = await startPair();
    await pair.follow();
    await expect(dyingSwitchOver(pair, 'eu', 'deposed')).rejects.toThrow(/unfinished, so repeat the command/);
    expect(await switchOver(pair.eu, pair.us, { signal })).toMatchObject({
      term: 2,
      keepsIdempotencyKeys: true,
    });
  });

  it('stops no write if the disk of the standby is full', async () => {
    const { pair, eu, clusters } = await startPair();
    await pair.follow();
    const { revision } = await pair.eu.readRole();
    await clusters[1].nodes[0]!.fillDisk();
    await expect(switchOver(pair.eu, pair.us, { signal })).rejects.toThrow(
      /us cannot take writes.*disk is full/,
    );
    expect(await pair.eu.readRole()).toMatchObject({ revision });
    await eu.put('a', 1);
  });

  it('can be repeated after an interruption at each later step', async () => {
    const { pair, eu, us } = await startPair();
    await pair.follow();
    await eu.put('before', 1);
    for (const [name, kind] of [
      ['us', 'promoting'],
      ['us', 'primary'],
      ['eu', 'standby'],
    ] as const) {
      await expect(dyingSwitchOver(pair, name, kind)).rejects.toThrow(/unfinished, so repeat the command/);
      await expect(eu.put('between', 1)).rejects.toMatchObject(READ_ONLY);
    }
    expect(await switchOver(pair.eu, pair.us, { signal })).toMatchObject({ term: 2 });
    await us.put('after', 1);
    await pair.expectSame(pair.eu);
    expect([(await pair.position(pair.eu)).source, await eu.count()]).toEqual([pair.us.id, 2]);
  });
});

describe('rejoining', () => {
  it('hands back and undoes the lost writes, also the parts that were unfinished at the fence', async () => {
    const { pair, eu, us, clusters } = await startPair();
    await eu.put('expired', 'old', { ttlMs: 300_000 });
    for (const key of ['changed', 'deleted', 'touched']) await eu.put(key, 'old');
    await (await pair.follow())();
    await promote(pair.us, { signal });
    await us.put('changed', 'new');
    await clusters[0].advance(300_000);
    for (const key of ['changed', 'changed', 'added']) await eu.put(key, 'lost');
    await eu.admin.splitPartitions();
    await eu.delete('deleted');
    await eu.expire('touched', 600_000);
    const resume = await stallCommit(eu, [X, Y], 'lost');
    const rejoining = pair.rejoin();
    await soon(() => expect(pair.eu.role.kind).toBe('deposed'));
    resume();
    const { lost, ...result } = await rejoining;
    expect(lost.sort()).toEqual(['+added', '+changed', '+changed', '+touched', `+${X}`, `+${Y}`, '-deleted']);
    expect(result).toEqual({ lostWrites: 'saved', copiesEverything: false, reasons: [] });
    expect((await pair.status()).state).toBe('copying');
    pair.serve();
    await pair.expectSame(pair.eu);
  });

  it('changes nothing until the lost writes are saved, and does not list them twice', async () => {
    const { pair, eu } = await startPair();
    await (await pair.follow())();
    await promote(pair.us, { signal });
    await eu.put('lost', 1);
    pair.serve();
    const fail = (): Promise<never> => Promise.reject(interruption());
    await expect(rejoin(pair.eu, pair.us, { save: fail, giveUp: fail, signal })).rejects.toThrow(
      /interrupted/,
    );
    await expect(rejoin(pair.us, pair.eu, { save: fail, giveUp: fail, signal })).rejects.toThrow(
      /--of must name/,
    );
    expect(await eu.get('lost', { read: 'stale' })).toBe(1);
    vi.spyOn(pair.us, 'logEnds').mockImplementationOnce(fail);
    await expect(pair.rejoin()).rejects.toThrow(/interrupted/);
    expect(await eu.get('lost', { read: 'stale' })).toBeUndefined();
    expect(await pair.rejoin()).toMatchObject({ lostWrites: 'earlier', lost: [], copiesEverything: false });
    await pair.expectSame(pair.eu);
  });

  it.each([
    ['former primary', { lostWrites: 'unknown', reasons: [expect.stringContaining('log of eu')] }],
    ['new primary', { lostWrites: 'saved', lost: ['+lost'] }],
  ])('copies everything if the log of the %s is gone', async (which, expected) => {
    const [one, other] = [await clusterWithShortLog(100_000), await clusterWithShortLog(100_000)];
    const pair = new Pair(one.url('r1'), other.url('r1'));
    await (await pair.follow())();
    await promote(pair.us, { signal });
    await pair.eu.client.put('lost', 1);
    await pair.us.client.put('new', 1);
    await loseLog(which === 'former primary' ? one : other);
    expect(await pair.rejoin()).toMatchObject({ ...expected, copiesEverything: true });
    pair.serve();
    await pair.expectSame(pair.eu);
  });

  it("does not trust the position of another standby's promotion", async () => {
    const { pair, eu, clusters } = await startPair();
    const third = await temporaryCluster();
    const second = new Pair(clusters[0].url, third.url);
    const [stop, stopSecond] = [await pair.follow(), await second.follow()];
    await stop();
    await eu.put('only in the third', 1);
    await second.expectSame();
    const before = await contentsOf(second.us.client);
    await promote(pair.us, { signal });
    await pair.rejoin();
    await soon(async () => expect((await second.status()).waitingFor).toContain('standby rejoin us --of us'));
    await stopSecond();
    expect(await contentsOf(second.us.client)).toEqual(before);

    const moved = new Pair(third.url, clusters[1].url);
    expect(await moved.rejoin()).toMatchObject({ lostWrites: 'unknown', copiesEverything: true });
    moved.serve();
    await moved.expectSame(moved.eu);
  });
});

describe('connectPrimary', () => {
  it('chooses the higher term while both take writes, and says why it finds none', async () => {
    const [eu, us] = await Promise.all([temporaryCluster(), temporaryCluster()]);
    const options = { requestTimeoutMs: 200 };
    await expect(connectPrimary([eu.url, us.url])).rejects.toThrow(/both take writes in term 0/);
    await expect(connectPrimary(eu.url as never)).rejects.toThrow(/takes an array/);
    const link = await linkStandby(eu, us);
    await expect(connectPrimary([us.url], options)).rejects.toMatchObject({ code: 'READ_ONLY' });
    await link.cut();
    await link.promote();
    await eu.connect().put('where', 'eu');
    await using db = await connectPrimary([eu.url, us.url]);
    expect(await db.get('where')).toBeUndefined();
    expect(await link.rejoin()).toEqual([{ keyspace: '', key: 'where', value: 'eu' }]);
    await us.close();
    await expect(connectPrimary([(await temporaryCluster()).url, us.url], options)).rejects.toThrow(
      /role none in term 0/,
    );
    await expect(connectPrimary([eu.url, us.url], options)).rejects.toThrow(
      /UNAVAILABLE.*role standby in term 2/,
    );
  });
});

describe('a standby that was made independent', () => {
  it('is neither preferred by connectPrimary, nor recommended as the primary', async () => {
    const { pair, clusters } = await startPair();
    const urls = clusters.map(({ url }) => url);
    await (await pair.follow())();
    await removeStandby(pair.eu, ['us']);
    await promote(pair.us, { signal });
    await expect(connectPrimary(urls)).rejects.toThrow(/both take writes, and are no longer linked/);
    expect((await pair.status()).waitingFor).toContain('they are not linked');
    await removeStandby(pair.us, ['eu']);
    await expect(connectPrimary(urls)).rejects.toThrow(/no longer linked/);
  });
});

describe('waitFor', () => {
  it('refuses a cluster that is no standby, a session instead of its token, and a write at the level leader', async () => {
    const { pair, eu, us } = await startPair({ nodes: 3 });
    await pair.follow();
    const session = eu.session();
    await expect(eu.waitFor(session.token)).rejects.toThrow(/not a standby/);
    await expect(us.waitFor(session as never)).rejects.toThrow(/takes the token/);
    await soon(async () =>
      expect((await eu.put('a', 1, { session, ack: 'leader' })).durability).toBe('leader'),
    );
    await expect(us.waitFor(session.token)).rejects.toThrow(/level `leader`/);
  });
});
