/** The final checks of a chaos run end in bounded time, and report the processes that exit during them. */
import { setTimeout as delay } from 'node:timers/promises';
import { expect, it, vi } from 'vitest';
import { RingkeepError } from '#src/common/errors.ts';
import { eventually } from '../../test/support/wait.ts';
import { compareReplicas } from './compare-replicas.ts';
import { Supervisor } from './supervision.ts';

function setUp() {
  const exits: string[] = [];
  const violations: string[] = [];
  const waitUntilHealthy = vi.fn(async () => 0);
  const supervisor = new Supervisor(
    {
      onFault: () => {},
      scrub: async () => 0,
      takeUnexplainedExits: () => exits.splice(0),
      waitUntilHealthy,
    },
    { markExercised: () => {}, addViolation: (_guarantee, _key, text) => void violations.push(text) },
  );
  return { exits, violations, waitUntilHealthy, supervisor };
}

it('restarts a process that exits while a check waits for it', async () => {
  const { exits, violations, waitUntilHealthy, supervisor } = setUp();
  const run = async (): Promise<void> => {
    exits.push('n2 exited');
    await eventually('the wait for a healthy cluster', () => waitUntilHealthy.mock.calls.length > 0);
  };
  await supervisor.runFinalChecks([{ name: 'read', run }]);
  expect(violations).toEqual(['n2 exited']);
});

it('reports an exit at the end of the last check', async () => {
  const { exits, violations, supervisor } = setUp();
  await supervisor.runFinalChecks([{ name: 'read', run: async () => void exits.push('n2 exited') }]);
  expect(violations).toEqual(['n2 exited']);
});

it('runs the checks in order until one fails, and the rest concurrently', async () => {
  const { violations, supervisor } = setUp();
  const events: string[] = [];
  const checks = ['a', 'b', 'c', 'd'].map((name) => ({
    name,
    run: async (): Promise<void> => {
      events.push(`${name} starts`);
      await delay(1);
      events.push(`${name} ends`);
      if (name === 'b') throw new RingkeepError('UNAVAILABLE', 'no quorum');
    },
  }));
  await supervisor.runFinalChecks(checks);
  expect(events.join(', ')).toBe('a starts, a ends, b starts, b ends, c starts, d starts, c ends, d ends');
  expect(violations).toEqual(['b: UNAVAILABLE: no quorum']);
});

it('compares the replicas once the router responds again', async () => {
  const topology = vi
    .fn(async () => ({ records: [{ partition: 0, voters: [{ node: 'n1' }] }] }))
    .mockRejectedValueOnce(new RingkeepError('UNAVAILABLE', 'the router is down'));
  const cluster = { topology, node: () => ({}), hash: async () => ({ appliedIndex: 1, hash: 'a', rows: 1 }) };
  expect(await compareReplicas(cluster as never, 1, 10_000)).toEqual([]);
});

it('waits for an unavailable replica once, and not for each partition', async () => {
  const records = [0, 1, 2].map((partition) => ({ partition, voters: [{ node: 'n1' }] }));
  const hash = (): Promise<never> => Promise.reject(new Error('down'));
  const cluster = { topology: async () => ({ records }), node: () => ({}), hash };
  const differences = await compareReplicas(cluster as never, records.length, 20);
  expect(differences.map(({ text }) => /after (\d+) ms/.exec(text)?.[1])).toEqual(['20', '0', '0']);
});
