/**
 * What entries about salted keys do: to rows of sub-counters, and to a counter at its home when it is salted and unsalted. Pure functions of the
 * entry, its place in the log and the present values, so that every replica decides the same.
 * INVARIANT: a set of sub-counters is folded into its home at most once: with that, the home has no such set any more.
 */

import { SUB_COUNTER_RETENTION_MS } from '../../../common/limits.ts';
import { isInt64 } from '../../../common/text.ts';
import { encodeCounter, readCounter, type Values } from './apply.ts';
import type { Command, Entry, SaltCommand } from './entry.ts';
import type { StoredValue } from './layout.ts';
import type { SaltSet, SaltSets } from './salt-sets.ts';
import { closedSubCounterKey, openSubCounterKey } from './sub-counter-rows.ts';

/** Whether a key that holds this can be a salted counter. */
export function canBeSalted(stored: StoredValue | null): boolean {
  return stored === null || (stored.kind === 'counter' && stored.expiresAt === 0);
}

const UNSALTED: SaltSet = { partitions: [], automatic: false, counter: null };

/** Applies such a command, which is that of `entry`. */
export function applySalt(command: SaltCommand, entry: Entry, values: Values, salts: SaltSets): void {
  if (command.kind === 'sub') return applySubCounter(command, entry, values);
  const { salted } = command;
  if (command.kind === 'salt') {
    if (command.set.counter !== null) {
      const stored = values.current(salted);
      if (!canBeSalted(stored)) return;
      // Written anew, so that it is there, and so that a quorum that has not decided this finds out by its version: it knows of no sub-counters.
      values.write(salted, counterAt(readCounter(stored), entry));
    }
    return salts.set(salted, command.set);
  }
  if (salts.subCounterSetOf(salted)?.counter.id !== command.id) return;
  const sum = readCounter(values.current(salted)) + command.sum;
  if (!isInt64(sum)) return;
  values.write(salted, counterAt(sum, entry));
  salts.set(salted, UNSALTED);
}

function applySubCounter(command: Extract<Command, { kind: 'sub' }>, entry: Entry, values: Values): void {
  const { action, counter, salted } = command;
  const [open, closed] = [openSubCounterKey(counter, salted), closedSubCounterKey(counter, salted)];
  const [openValue, closedValue] = [values.current(open), values.current(closed)];
  if (action === 'open' && openValue === null && closedValue === null) {
    values.write(open, counterAt(0n, entry));
  } else if (action === 'close' && openValue !== null) {
    values.write(open, null);
    values.write(closed, counterAt(readCounter(openValue), entry));
  } else if (action === 'forget' && closedValue?.expiresAt === 0) {
    values.write(closed, {
      ...counterAt(readCounter(closedValue), entry),
      expiresAt: entry.timestamp + SUB_COUNTER_RETENTION_MS,
    });
  }
}

function counterAt(sum: bigint, { index, epoch }: Entry): StoredValue {
  return { ...encodeCounter(sum), version: index, epoch, expiresAt: 0 };
}
