/** A step that hangs or throws ends a run in time, with its faults undone and with the blame assigned. */
import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import { Failures } from './failures.ts';
import type { ChaosEvent } from './run-result.ts';
import { STEP_DEADLINE_MS, Steps } from './steps.ts';
import { Supervisor } from './supervision.ts';

beforeEach(() => void vi.useFakeTimers());
afterEach(() => void vi.useRealTimers());

const hang = (): Promise<never> => new Promise(() => {});

/** Starts a step that runs `action`, on a cluster that is healthy without faults if it `recovers`. */
function startStep(action: () => Promise<void>, recovers = true) {
  const events: ChaosEvent[] = [];
  const steps = new Steps((event) => events.push(event));
  const [hurry, crash] = [new AbortController(), new AbortController()];
  const abandon = vi.fn(async () => {});
  const addViolation = vi.fn();
  const recovery = {
    waitUntilHealthy: async () => (recovers && abandon.mock.calls.length > 0 ? 0 : hang()),
    takeUnexplainedExits: () => [],
  };
  const supervisor = new Supervisor(recovery as never, { addViolation, markExercised: () => {} }, steps);
  const options = { hurry: hurry.signal, crash: crash.signal };
  const failures = new Failures({ options, steps, supervisor, rounds: { abandon } });
  steps.emit({ event: 'seed', seed: 1 });
  const ended = failures.runOnCluster(() => steps.run('the step', action));
  return { events, hurry, crash, abandon, addViolation, failures, ended };
}

it('names the current step every 10 s', async () => {
  const { events } = startStep(hang);
  await vi.advanceTimersByTimeAsync(25_000);
  expect(events.slice(1)).toMatchObject(
    [10_000, 20_000].map((elapsedMs) => ({ event: 'waiting', step: 'the step', elapsedMs })),
  );
});

it.each([
  ['tool', true],
  ['cluster', false],
])('blames the %s for a missed deadline if recovery is %s', async (blame, recovers) => {
  const { failures, ended, addViolation } = startStep(hang, recovers);
  await vi.advanceTimersByTimeAsync(2 * STEP_DEADLINE_MS);
  expect(await ended).toBe(false);
  expect(failures.all).toMatchObject([
    { blame, message: expect.stringContaining('the step took longer than 90 s') },
  ]);
  expect(addViolation).toHaveBeenCalledTimes(recovers ? 0 : 1);
});

it.each(['in a step', 'elsewhere'])('blames the tool for an error %s', async (where) => {
  const error = new RangeError('too many');
  const { failures, ended, abandon, crash } = startStep(
    where === 'in a step' ? () => Promise.reject(error) : hang,
  );
  if (where === 'elsewhere') crash.abort(error);
  expect(await ended).toBe(false);
  expect(abandon).toHaveBeenCalledOnce();
  expect(failures.all).toEqual([{ blame: 'tool', message: 'RangeError: too many', stack: error.stack }]);
});

it('blames nobody for a second Ctrl-C', async () => {
  const { failures, ended, abandon, hurry } = startStep(hang);
  hurry.abort();
  expect(await ended).toBe(false);
  expect(abandon).toHaveBeenCalledOnce();
  expect(failures.all).toEqual([]);
});

it('finishes the cleanup despite a second Ctrl-C', async () => {
  const { failures, ended, hurry } = startStep(async () => {});
  await ended;
  const cleaned = failures.runStep(
    'the cleanup',
    () => new Promise((resolve) => setTimeout(resolve, 5, 'done')),
  );
  hurry.abort();
  await vi.advanceTimersByTimeAsync(5);
  expect(await cleaned).toBe('done');
});
