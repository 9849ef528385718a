/**
 * Defines the state that the leader of a salted counter's own partition keeps for the counter, including its
 * progress in opening or closing the sub-counters in other partitions.
 */

import { ownCopy } from '../../../common/bytes/bytes.ts';
import type { RequestHandle } from '../host/index.ts';
import type { Proposal } from '../replication/index.ts';
import { type Command, incrementOf, keyCommands, type SubCounterSet, splitUserKey } from '../state/index.ts';
import type { PendingCounterRequest } from './counter-requests.ts';
import type { SaltReport } from './salted-key.ts';

/**
 * The phases of a salted counter, in order:
 * - `opening`: the sub-counters are being opened. They are not in use yet, and writes to the key proceed.
 * - `reading`: writes to the key are held back until its current value has been read.
 * - `appended`: the `salt` entry that lists the sub-counters is in the log.
 * - `salted`: that entry is decided.
 * - `closing`: the sub-counters are being closed, so that they accept no more increments.
 * - `folding`: the `fold` entry, which adds their final sum to the key, is in the log.
 */
export type CounterPhase = 'opening' | 'reading' | 'appended' | 'salted' | 'closing' | 'folding';

/**
 * A client's request to salt a counter: the number of sub-counters (`copies`), and the amount that every
 * increment must add (`delta`, or 0 for any amount).
 */
export interface DesiredCounter {
  readonly copies: number;
  readonly delta: bigint;
  readonly handle: RequestHandle;
}

export interface SaltedCounter {
  /** The counter's user key, which includes its keyspace. */
  readonly key: Uint8Array;
  readonly set: SubCounterSet;
  phase: CounterPhase;
  /**
   * The last log index when writes to the key started to be held back. Entries up to this index may still
   * change the key.
   */
  blockedAtIndex: number;
  /**
   * Time at which salting is aborted if the entry that lists the sub-counters is not in the log yet, in ms on
   * the core's clock.
   */
  readonly openDeadline: number;
  /** True while the key's value is being read from the store. */
  isReading: boolean;
  /** Client requests that are answered when the current salting or unsalting completes. */
  handles: readonly RequestHandle[];
  /**
   * A client's request to salt the counter again with other settings once it is unsalted. Null if it stays
   * unsalted.
   */
  next: DesiredCounter | null;
  /** The final values of the closed sub-counters, by partition. */
  readonly finalValues: Map<number, bigint>;
  pendingRequests: PendingCounterRequest[];
  /**
   * True if all sub-counters are closed but the counter cannot be unsalted, because its total overflows 64
   * bits. The counter's own partition then accepts increments of any size, so that clients can bring the
   * total back into range.
   */
  hasOverflowed: boolean;
  /**
   * Time in ms at which the sub-counters are next polled, to detect one that an earlier leader has closed.
   */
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
    key: ownCopy(key),
    set,
    phase,
    ...defaults,
    finalValues: new Map(),
    hasOverflowed: false,
    nextPollAt: 0,
  };
}

/** Returns whether the `salt` entry that lists the counter's sub-counters has been appended to the log. */
export function isSetInLog({ phase }: SaltedCounter): boolean {
  return phase !== 'opening' && phase !== 'reading';
}

/**
 * Returns whether a write may be applied to the part of a salted counter that its own partition stores. Only
 * increments that do not ask for the new value qualify. They must add the amount that was fixed when the
 * counter was salted, unless none was fixed, or unsalting has failed because the total overflows.
 */
export function isAllowedAtHome(
  { set, hasOverflowed }: SaltedCounter,
  { command, resultlessIncrementKey }: Proposal,
): boolean {
  const increment = incrementOf(command);
  if (increment === null || resultlessIncrementKey === null) return false;
  return hasOverflowed || set.counter.delta === 0n || increment.delta === set.counter.delta;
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
