/**
 * Applies the log entries for salted keys. They change sub-counter rows, and the counter in its home
 * partition when it is salted or unsalted. These are pure functions of the entry, its log position and the
 * current values, so every replica reaches the same result.
 * INVARIANT: a set of sub-counters is folded into its home counter at most once, because the fold removes the
 * set from the home partition.
 */

import { SUB_COUNTER_RETENTION_MS } from '../../../common/limits.ts';
import { isInt64 } from '../../../common/text.ts';
import { encodeCounter, readCounter, type Values } from './apply.ts';
import type { Command, Entry, SaltCommand } from './entry.ts';
import type { StoredValue } from './layout.ts';
import type { SaltSet, SaltSets } from './salt-sets.ts';
import { closedSubCounterKey, openSubCounterKey } from './sub-counter-rows.ts';

/**
 * Returns true if a key can become a salted counter: it is absent, or is a counter without an expiry time.
 */
export function canBeSalted(stored: StoredValue | null): boolean {
  return stored === null || (stored.kind === 'counter' && stored.expiresAt === 0);
}

const UNSALTED: SaltSet = { partitions: [], automatic: false, counter: null };

/** Applies a salt, sub-counter or fold command. `entry` is the log entry that contains the command. */
export function applySalt(command: SaltCommand, entry: Entry, values: Values, salts: SaltSets): void {
  if (command.kind === 'sub') return applySubCounter(command, entry, values);
  const { salted } = command;
  if (command.kind === 'salt') {
    if (command.set.counter !== null) {
      const stored = values.current(salted);
      if (!canBeSalted(stored)) return;
      // Rewrite the counter so that it exists and has a new version. In a quorum read, a replica that has not
      // decided this entry knows of no sub-counters, and the version reveals that it is behind.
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
