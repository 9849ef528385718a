/** Tests that the time for which a client's request waits for a voter or a lock does not slow a node's transfers down, and is in its reply. */
import { expect, it, vi } from 'vitest';
import { CoreFixture, type FixtureNode } from '../../../../test/support/fixtures/core-fixture.ts';
import {
  keysOf,
  putItem,
  TransactionFixture,
} from '../../../../test/support/fixtures/transaction-fixture.ts';
import { MOVE_SETTINGS } from '../../../common/cluster/topology.ts';

/** Returns a function that returns the latencies which the node's transfers have seen since, open requests included. */
function watchLatencies({ core: { host } }: FixtureNode): () => number[] {
  const recorded = vi.spyOn(host.transfers, 'recordLatency');
  return () => {
    const openMs = host.requests.oldestAgeMs(host.now);
    return [...recorded.mock.calls.flat(), ...(openMs === null ? [] : [openMs])];
  };
}

function waitedMsOf({ replies }: FixtureNode, id: number): number | undefined {
  return replies.find((reply) => reply.id === id)!.waitedMs;
}

function withLeader(): CoreFixture {
  const fixture = new CoreFixture(['a', 'b', 'c']);
  fixture.lead('a', 1);
  fixture.advance(200);
  return fixture;
}

it('counts a write at `all` only until a quorum has it', () => {
  const fixture = withLeader();
  const latencies = watchLatencies(fixture.node('a'));
  fixture.cut.add('c');
  const id = fixture.put('a', { sequence: 1, ack: 'ACK_ALL' });
  fixture.pump();
  fixture.advance(1_000);
  expect(latencies()).toEqual([]);
  fixture.cut.delete('c');
  fixture.advance(1_000);
  expect(fixture.outcome('a', id)).toBe('all');
  expect(latencies()).toEqual([0]);
  expect(waitedMsOf(fixture.node('a'), id)).toBeGreaterThanOrEqual(1_000);
});

it.each([false, true])(
  'does not count a write without a quorum, sent as a plain record: %s',
  (sendsPlain) => {
    const fixture = withLeader();
    fixture.sendsPlain = sendsPlain;
    fixture.put('a', { sequence: 1 });
    fixture.advance(20);
    const latencies = watchLatencies(fixture.node('a'));
    fixture.cut.add('b').add('c');
    const id = fixture.put('a', { sequence: 2, timeLeftMs: 3_000 });
    fixture.advance(1_000);
    expect(latencies()).toEqual([]);
    fixture.advance(2_100);
    expect(fixture.outcome('a', id)).toBe('NO_QUORUM');
    expect(latencies()).toEqual([]);
  },
);

it('states no wait for a write whose quorum is slow, because load can cause that', () => {
  const fixture = withLeader();
  fixture.cut.add('b').add('c');
  const id = fixture.put('a', { sequence: 1 });
  fixture.advance(100);
  fixture.cut.clear();
  fixture.advance(1_000);
  expect([fixture.outcome('a', id), waitedMsOf(fixture.node('a'), id)]).toEqual(['quorum', undefined]);
});

it('states no wait for a transaction that is appended on arrival', () => {
  const fixture = new TransactionFixture();
  for (const node of fixture.nodes) node.fsyncs = false;
  const id = fixture.transact([putItem(keysOf(1)[0], 'transaction')]);
  fixture.advance(100);
  for (const node of fixture.nodes) node.fsyncs = true;
  fixture.pump();
  expect([fixture.summary(id), waitedMsOf(fixture.node('b'), id)]).toEqual(['ok', undefined]);
});

it('counts a write and a read without their time at a lock', () => {
  const [key] = keysOf(1);
  const fixture = new TransactionFixture();
  const commit = fixture.lock([putItem(key, 'transaction')]);
  const latencies = watchLatencies(fixture.node('b'));
  const ids = [fixture.get(key), fixture.write(key, 'plain')];
  fixture.advance(400);
  expect(latencies()).toEqual([]);
  commit();
  expect(ids.map((id) => fixture.summary(id))).toEqual(['plain', 'ok']);
  expect(latencies()).toEqual([0, 0]);
  expect(ids.map((id) => waitedMsOf(fixture.node('b'), id))).toEqual([400, 400]);
});

/** Lets `a` answer writes for a second, and then cuts nodes off. Returns a function that runs a move at its limit. */
function moveAfterCut(fixture: CoreFixture, cut: readonly string[]): (ms: number) => number {
  const { transfers } = fixture.node('a').core.host;
  for (let sequence = 1; sequence <= 50; sequence++) {
    fixture.put('a', { sequence });
    fixture.pump();
    fixture.advance(20);
  }
  for (const id of cut) fixture.cut.add(id);
  return (ms) => {
    for (let elapsedMs = 0; elapsedMs < ms; elapsedMs += 20) {
      transfers.sentBytes += transfers.moveLimit / 50;
      fixture.advance(20);
    }
    return transfers.moveLimit;
  };
}

it.each([false, true])('holds the rate of moves while a write awaits its quorum, plain: %s', (sendsPlain) => {
  const fixture = withLeader();
  fixture.sendsPlain = sendsPlain;
  const move = moveAfterCut(fixture, ['b', 'c']);
  const id = fixture.put('a', { sequence: 51, timeLeftMs: 2_000 });
  const limit = move(300);
  expect(limit).toBeLessThan(MOVE_SETTINGS.bytesPerSecond);
  expect(move(1_500)).toBe(limit);
  // The client has time to send the write again.
  expect(move(800)).toBe(limit);
  expect(fixture.outcome('a', id)).toBe('DEADLINE_EXCEEDED');
  expect(move(1_000)).toBe(MOVE_SETTINGS.bytesPerSecond);
});

it('does not hold the rate of moves for a write that awaits only the last voter', () => {
  const fixture = withLeader();
  const move = moveAfterCut(fixture, ['c']);
  fixture.put('a', { sequence: 51, ack: 'ACK_ALL', timeLeftMs: 3_000 });
  expect(move(1_600)).toBe(MOVE_SETTINGS.bytesPerSecond);
});
