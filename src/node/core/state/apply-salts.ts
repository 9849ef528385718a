/**
 * What entries about salted keys do: to rows of sub-counters, and to a counter at its home when it is salted and unsalted. Pure functions of the
 * entry, its place in the log and the present values, so that every replica decides the same.
 * INVARIANT: a set of sub-counters is folded into its home at most once: with that, the home has no such set any more.
 */

import { SUB_KEPT_MS } from '../../../common/limits.ts';
import { isInt64 } from '../../../common/text.ts';
import { counterOf, countOf, type Values } from './apply.ts';
import type { Command, Entry, SaltCommand } from './entry.ts';
import type { StoredValue } from './layout.ts';
import type { SaltSet, SaltSets } from './salt-sets.ts';
import { closedSubRow, openSubRow } from './sub-rows.ts';

/** Whether a key that holds this can be a salted counter. */
export function canBeSalted(stored: StoredValue | null): boolean {
  return stored === null || (stored.kind === 'counter' && stored.expiresAt === 0);
}

const UNSALTED: SaltSet = { partitions: [], automatic: false, counter: null };

/** Applies such a command, which is that of `entry`. */
export function applySalt(command: SaltCommand, entry: Entry, values: Values, salts: SaltSets): void {
  if (command.kind === 'sub') return applySub(command, entry, values);
  const { salted } = command;
  if (command.kind === 'salt') {
    if (command.set.counter !== null) {
      const stored = values.current(salted);
      if (!canBeSalted(stored)) return;
      // Written anew, so that it is there, and so that a quorum that has not decided this finds out by its version: it knows of no sub-counters.
      values.write(salted, counterAt(countOf(stored), entry));
    }
    return salts.set(salted, command.set);
  }
  if (salts.subSetOf(salted)?.counter.id !== command.id) return;
  const sum = countOf(values.current(salted)) + command.sum;
  if (!isInt64(sum)) return;
  values.write(salted, counterAt(sum, entry));
  salts.set(salted, UNSALTED);
}

function applySub(command: Extract<Command, { kind: 'sub' }>, entry: Entry, values: Values): void {
  const { action, counter, salted } = command;
  const [open, closed] = [openSubRow(counter, salted), closedSubRow(counter, salted)];
  const [counting, ended] = [values.current(open), values.current(closed)];
  if (action === 'open' && counting === null && ended === null) {
    values.write(open, counterAt(0n, entry));
  } else if (action === 'close' && counting !== null) {
    values.write(open, null);
    values.write(closed, counterAt(countOf(counting), entry));
  } else if (action === 'forget' && ended?.expiresAt === 0) {
    values.write(closed, { ...counterAt(countOf(ended), entry), expiresAt: entry.timestamp + SUB_KEPT_MS });
  }
}

function counterAt(sum: bigint, { index, epoch }: Entry): StoredValue {
  return { ...counterOf(sum), version: index, epoch, expiresAt: 0 };
}
