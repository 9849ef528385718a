/** Keeps a worker or a member of a group running on a client of its own, as a process manager would. */
import type { RingkeepClient, Worker } from '../../src/client/index.ts';
import { codeOf, type World } from './world.ts';

/** Names of errors, and codes. */
const BUGS = ['AssertionError', 'TypeError', 'RangeError', 'INTERNAL', 'INVALID_ARGUMENT'];

export interface Closable {
  close(): Promise<void>;
}

/** Returns an `onError` for a consumer. It reports the errors that neither a fault nor a failing handler causes. */
export function reportingBugs({ fail }: Pick<World, 'fail'>): (error: unknown) => void {
  return (error) => {
    if (BUGS.includes(codeOf(error) ?? (error as Error).name)) fail('a consumer', error);
  };
}

/** Calls `start` again whenever its client has been killed. A consumer that stops for another reason is a finding. */
export function supervise(
  world: World,
  label: string,
  start: (db: RingkeepClient) => Pick<Worker, 'done' | 'close'>,
): Closable {
  const { faults } = world;
  let current: Closable;
  const launch = (): void => {
    const db = faults?.connect({}, launch) ?? world.connect();
    const consumer = start(db);
    consumer.done.catch((error) => faults?.isKilled(db) || world.fail(label, error));
    current = consumer;
  };
  launch();
  return { close: () => current.close() };
}
