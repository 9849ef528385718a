/** Tests which answers count for a quorum read while the voters are being changed. */
import { expect, it } from 'vitest';
import { type BenchNode, CoreBench } from '../../../../test/support/fixtures/core-bench.ts';
import { QUORUM_GET } from '../../../wire/protocol/reads.ts';

/**
 * Returns a cluster of three with a value, and a function that reads it at the follower `a`. The reply is
 * `none` until it arrives.
 */
function withValue(): { bench: CoreBench; read: () => () => string } {
  const bench = new CoreBench(['a', 'b', 'c']);
  bench.lead('b', 1);
  bench.advance(500);
  bench.put('b', { sequence: 1 });
  bench.advance(100);
  const read = (): (() => string) => {
    const id = bench.put('a', { sequence: 1, operation: 'get', put: null, get: QUORUM_GET });
    return () => {
      const reply = bench.node('a').replies.find((one) => one.id === id);
      return reply === undefined ? 'none' : (reply.failure?.code ?? reply.result);
    };
  };
  return { bench, read };
}

/** Delivers to `nodes` only the promise of a future leader with other voters. */
function promise(bench: CoreBench, nodes: readonly BenchNode[], voters: readonly string[]): void {
  for (const { core, replicaName } of nodes) {
    core.seal({
      partition: 0,
      replica: replicaName.id,
      epoch: 2,
      reservationId: 'e2',
      configuration: 2,
      voters: voters.map((id) => bench.node(id).replicaName),
      previousVoters: bench.nodes.map((node) => node.replicaName),
    });
  }
  bench.pump();
}

it('are answered by voters of the same configuration', () => {
  const { bench, read } = withValue();
  const told = read();
  bench.advance(20);
  expect(told()).toBe('value');
});

it('count no voter that has promised another configuration', () => {
  const { bench, read } = withValue();
  promise(bench, [bench.node('b'), bench.node('c')], ['b', 'c']);
  const told = read();
  bench.advance(20);
  expect(told()).toBe('UNAVAILABLE');
});

it('count one other voter of the same configuration, whatever the third has promised', () => {
  const { bench, read } = withValue();
  promise(bench, [bench.node('c')], ['b', 'c']);
  const told = read();
  bench.advance(20);
  expect(told()).toBe('value');
});

it('are rejected at once if their own voter promises another configuration meanwhile', () => {
  const { bench, read } = withValue();
  for (const id of ['b', 'c']) bench.cut.add(id);
  const told = read();
  bench.advance(40);
  expect(told()).toBe('none');
  promise(bench, [bench.node('a')], ['a', 'b']);
  bench.advance(40);
  expect(told()).toBe('UNAVAILABLE');
});

it("report the promise that a voter has when it replies, not the one from before its store's read", () => {
  const { bench, read } = withValue();
  bench.advance(1_000);
  const c = bench.node('c');
  // A voter reads its store only if it has decided more than the reader.
  bench.cutLinks.add('a b');
  bench.put('b', { sequence: 2 });
  bench.advance(1_000);
  c.storeReads = false;
  read();
  bench.pump();
  bench.cut.add('a');
  bench.lead('b', 2, [bench.node('b'), c]);
  c.resumeReads();
  c.settle();
  const replies = c.outbox.filter(({ message }) => message.body === 'probeReply');
  expect(replies.map(({ message }) => message.epoch)).toEqual([2]);
});

it('need no read of the store from a voter that has decided no more than the reader', () => {
  const { bench, read } = withValue();
  bench.advance(1_000);
  for (const id of ['b', 'c']) bench.node(id).storeReads = false;
  const told = read();
  bench.pump();
  expect(told()).toBe('value');
});
