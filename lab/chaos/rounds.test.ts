/** Which rounds are checked for guarantee G7 (planned changes lose no write), skipped faults, and faults that block each other. */
import { expect, it, vi } from 'vitest';
import { RingkeepError } from '#src/common/errors.ts';
import { Monitor } from './monitor.ts';
import { Rounds, type RoundsContext } from './rounds.ts';
import { Steps } from './steps.ts';
import { Supervisor } from './supervision.ts';

/** Runs one round per step. A write that was acknowledged at `leader` is lost before every round, and another during it. */
async function violationsOf(
  steps: readonly { planned: boolean; failsOver: boolean }[],
  events: string[] = [],
): Promise<string[]> {
  const cluster = {
    nodes: [],
    logs: [{ logLines: async () => events.map((event) => ({ event })) }],
  };
  const monitor = new Monitor(cluster as never);
  const violations: string[] = [];
  for (const [round, { planned, failsOver }] of steps.entries()) {
    const lost = [`before round ${round}`];
    const inject = async () => {
      lost.push(`round ${round}`);
      if (failsOver) events.push('planned_change_became_unplanned');
      return { target: 'n1', cutOff: [], confirmed: Promise.resolve('done'), undo: async () => {} };
    };
    const drivers = [{ kind: 'fault', family: 'process', planned, inject }];
    const timing = { idleMs: [0, 0], holdMs: [0, 0] };
    const recovery = { onFault: () => {}, waitUntilHealthy: async () => 0, takeUnexplainedExits: () => [] };
    const harness = {
      markExercised: () => {},
      addViolation: (guarantee: string, key: string | null) => violations.push(`${guarantee} ${key}`),
    };
    await new Rounds({
      options: { seed: 1, seconds: 600, rounds: 1, mixed: 0, drivers, timing },
      target: { cluster, recovery, heal: () => {} },
      harness,
      monitor,
      steps: new Steps(),
      supervisor: new Supervisor(recovery as never, harness),
      leaderAckWrites: { findLost: async () => lost.splice(0) },
    } as unknown as RoundsContext<never>).run();
  }
  return violations;
}

it('excuses a loss in a planned round whose handover became a failover', async () => {
  expect(await violationsOf([{ planned: true, failsOver: true }])).toEqual([]);
});

it('excuses a loss before a planned round only if there was a failover', async () => {
  const steps = [{ planned: true, failsOver: false }];
  expect(await violationsOf(steps, ['failover_started'])).toEqual(['G7 round 0']);
  expect(await violationsOf(steps)).toEqual(['G7 before round 0', 'G7 round 0']);
});

it('does not excuse a loss with the failover of an earlier round', async () => {
  const steps = [
    { planned: false, failsOver: true },
    { planned: true, failsOver: false },
  ];
  expect(await violationsOf(steps)).toEqual(['G7 round 1']);
});

it('reports a cluster that does not recover from a failed injection in the last round', async () => {
  let isDown = false;
  const inject = async () => {
    isDown = true;
    throw new RingkeepError('NOT_READY', 'n1 did not start again');
  };
  const waitUntilHealthy = async () => {
    if (isDown) throw new RingkeepError('NOT_READY', 'n1 is dead');
    return 0;
  };
  const recovery = { onFault: () => {}, waitUntilHealthy, takeUnexplainedExits: () => [] };
  const harness = { markExercised: () => {}, addViolation: vi.fn() };
  const drivers = [{ kind: 'fault', family: 'process', inject }];
  const timing = { idleMs: [0, 0], holdMs: [0, 0] };
  const rounds = new Rounds({
    options: { seed: 1, seconds: 600, rounds: 1, mixed: 0, drivers, timing },
    target: { cluster: { nodes: [] }, recovery },
    monitor: { countFailovers: async () => 0 },
    leaderAckWrites: {},
    steps: new Steps(),
    supervisor: new Supervisor(recovery as never, harness),
  } as unknown as RoundsContext<never>);
  await rounds.run();
  expect(rounds.skipped).toEqual({ fault: 1 });
  expect(harness.addViolation.mock.calls).toEqual([
    ['recovery', null, 'not recovered 60 s after a skipped fault: NOT_READY: n1 is dead'],
  ]);
});

it.each(['injection', 'evidence'])('ends a fault that blocks the %s of another', async (blocked) => {
  let release = (): void => {};
  const released = new Promise<string>((resolve) => {
    release = () => resolve('done');
  });
  const active = { target: 'n1', cutOff: [], confirmed: Promise.resolve('done'), undo: async () => {} };
  const drivers = [
    { kind: 'blocking', inject: async () => ({ ...active, undo: async () => release() }) },
    {
      kind: 'blocked',
      inject: async () =>
        blocked === 'injection' ? released.then(() => active) : { ...active, confirmed: released },
    },
  ];
  const rounds = new Rounds({
    options: { drivers },
    target: { cluster: { nodes: [] }, recovery: { onFault: () => {} }, heal: () => {} },
    monitor: { countFailovers: async () => 0 },
    leaderAckWrites: {},
    steps: new Steps(),
    supervisor: { recover: async () => 0, check: async () => true },
  } as unknown as RoundsContext<never>);
  await rounds.runRound({ kinds: ['blocking', 'blocked'], idleMs: 0, holdMs: 0, seed: 1 });
  expect(rounds.faults).toMatchObject([{ proof: 'done' }, { proof: 'done' }]);
});
