/** Tests the log time that a leader reports to a client without a session. */
import { expect, it } from 'vitest';
import { CoreBench } from '../../../../test/support/fixtures/core-bench.ts';

it('the log time is not that of an old entry which a restarted leader replays', () => {
  const bench = new CoreBench(['a', 'b', 'c']);
  const [leader] = bench.trio;
  bench.lead('a', 1);
  bench.advance(100);
  leader.restart();
  bench.tick(700_000);
  bench.lead('a', 2, bench.nodes, 0, []);
  const led = { replica: leader.nameOf(0).id, node: 'a', boot: leader.boot };
  for (const node of bench.nodes) node.fsyncs = false;
  bench.push({ epoch: 2, reservationId: 'e2', leader: led, led: true, established: true });
  const asked = bench.put('a', { sequence: 1, sessionTime: 0 });
  for (const node of bench.nodes) node.fsyncs = true;
  bench.advance(200);
  const { code, logTime } = leader.replies.find(({ id }) => id === asked)!.failure!;
  expect(code).toBe('SESSION_TIME');
  const again = bench.put('a', { sequence: 1, sessionTime: logTime });
  bench.advance(200);
  expect(leader.replies.find(({ id }) => id === again)?.failure?.code).toBeUndefined();
  expect(bench.outcome('a', again)).toMatch(/quorum|all/i);
});
