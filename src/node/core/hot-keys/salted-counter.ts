/**
 * Defines the state that the home partition's leader keeps for one salted counter, including its progress in
 * opening or closing the sub-counters.
 */

import type { RequestHandle } from '../host/index.ts';
import type { Proposal } from '../replication/index.ts';
import { type Command, incrementOf, keyCommands, type SubCounterSet, splitUserKey } from '../state/index.ts';
import type { PendingCounterRequest } from './counter-requests.ts';
import type { SaltReport } from './salted-key.ts';

/**
 * The phases of a salted counter, in order:
 * - `opening`: the sub-counters are being opened. They are not in use yet, and writes to the key proceed.
 * - `reading`: writes to the key are held back until its current value has been read.
 * - `setting`: the entry with the sub-counter set is in the log.
 * - `salted`: that entry is decided.
 * - `closing`: the sub-counters are being closed.
 * - `folding`: the entry that adds their final sum to the key is in the log.
 */
export type CounterPhase = 'opening' | 'reading' | 'setting' | 'salted' | 'closing' | 'folding';

/** The number of sub-counters and the increment delta that a client has requested for a counter. */
export interface DesiredCounter {
  readonly copies: number;
  readonly delta: bigint;
  readonly handle: RequestHandle;
}

export interface SaltedCounter {
  /** User key. */
  readonly key: Uint8Array;
  readonly set: SubCounterSet;
  phase: CounterPhase;
  /**
   * The last log index when writes to the key started to be held back. Entries up to this index may still
   * change the key.
   */
  blockedAtIndex: number;
  /** Time at which salting is aborted if the set is not in the log yet, in ms on the core's clock. */
  readonly openDeadline: number;
  /** The value of the key is being read. */
  isReading: boolean;
  /** Client requests that are answered when the current salting or unsalting completes. */
  handles: readonly RequestHandle[];
  /** The configuration with which the counter is salted again after unsalting. Null if it stays unsalted. */
  next: DesiredCounter | null;
  /** The final values of the closed sub-counters, by partition. */
  readonly finalValues: Map<number, bigint>;
  pendingRequests: PendingCounterRequest[];
  /**
   * True if all sub-counters are closed but the counter cannot be unsalted, because its sum overflows 64
   * bits. The home partition then accepts increments of any size, so that clients can bring the sum back into
   * range.
   */
  isStuck: boolean;
  /** Time of the next poll for closed sub-counters, in ms. */
  nextPollAt: number;
  /** Earliest time at which the leader resumes unsalting this counter without a client request, in ms. */
  unsaltNotBefore: number;
}

/** Creates the leader's state for a salted counter in the given phase. */
export function createSaltedCounter(key: Uint8Array, set: SubCounterSet, phase: CounterPhase): SaltedCounter {
  const defaults = {
    blockedAtIndex: 0,
    openDeadline: 0,
    isReading: false,
    handles: [],
    next: null,
    pendingRequests: [],
    unsaltNotBefore: 0,
  };
  return {
    key: Buffer.from(key),
    set,
    phase,
    ...defaults,
    finalValues: new Map(),
    isStuck: false,
    nextPollAt: 0,
  };
}

/** Returns whether the counter's sub-counter set has been appended to the log. */
export function isSetInLog({ phase }: SaltedCounter): boolean {
  return phase !== 'opening' && phase !== 'reading';
}

/**
 * Returns whether a write may be applied to the home partition's part of a salted counter. Only increments
 * that return no result qualify, and they must match the set's delta unless that is 0 or the counter is
 * stuck.
 */
export function isAllowedAtHome({ set, isStuck }: SaltedCounter, { command, unread }: Proposal): boolean {
  const increment = incrementOf(command);
  if (increment === null || unread === null) return false;
  return isStuck || set.counter.delta === 0n || increment.delta === set.counter.delta;
}

/** Returns the user keys that a command writes or checks. */
export function keysOfCommand(command: Command): readonly Uint8Array[] {
  return keyCommands(command).map(({ key }) => key);
}

/** Builds the status report of a salted counter. */
export function buildCounterReport(
  { key, set, phase }: SaltedCounter,
  partition: number,
  waiting: number,
): SaltReport {
  const held = phase === 'salted';
  const copies = set.partitions.map((at) => ({ partition: at, held }));
  return { ...splitUserKey(key), partition, automatic: false, copies, waitingWrites: waiting };
}
