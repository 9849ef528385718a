/**
 * Converts the effects of log entries to the changes that watchers receive. The conversion is pure and gives
 * the same result on every leader, so a watch can resume at the same position after a leader change.
 */

import { copyBytes, detached, equalAt, NO_BYTES } from '../../../common/bytes/bytes.ts';
import type { Change } from '../../../wire/protocol/index.ts';
import { decodeEffects, type Entry, type KeyEffect, splitUserKey, toClientValue } from '../state/index.ts';
import type { WatchFilter } from './watch-filters.ts';

/** A decided log entry with its effects. */
export interface DecidedEntry {
  readonly entry: Entry;
  readonly effects: readonly KeyEffect[];
  /** True if the entry has committed a transaction, even one that writes no key of this partition. */
  readonly isCommitted: boolean;
}

/** Combines an entry with its row of the outcomes table. Throws `DamagedRowError`. */
export function toDecidedEntry(entry: Entry, outcome: Uint8Array | null): DecidedEntry {
  const isCommitted = entry.command.kind === 'commit' && outcome !== null;
  return { entry, effects: decodeEffects(entry, outcome), isCommitted };
}

/** The changes that several replies have in common. Each would otherwise copy the keys and values of the same entries. */
export class ReusedChanges {
  readonly key = new Map<KeyEffect, Change>();
  readonly value = new Map<KeyEffect, Change>();

  clear(): void {
    this.key.clear();
    this.value.clear();
  }
}

/** Returns the changes that match a watch filter, given the effects of the log entry at index `version`. */
export function changesOf(
  version: number,
  effects: readonly KeyEffect[],
  filter: WatchFilter,
  reused?: ReusedChanges,
): Change[] {
  const changes: Change[] = [];
  let keyspace = '';
  let previous = NO_BYTES;
  for (const effect of effects) {
    const { key } = effect;
    const wanted = filter(key, version);
    if (wanted === 'nothing') continue;
    if (!equalAt(key, 0, previous, 0, 1 + key[0]!)) keyspace = splitUserKey(key).keyspace;
    previous = key;
    const create = (): Change => toChange(effect, keyspace, version, wanted === 'value');
    changes.push(reused?.[wanted].getOrInsertComputed(effect, create) ?? create());
  }
  return changes;
}

function toChange(effect: KeyEffect, keyspace: string, version: number, hasValue: boolean): Change {
  const { key, stored, touched = false, transaction = '' } = effect;
  const keyAt = 1 + key[0]!;
  // The key and the value are parts of the entry, which an unsent reply must not keep in memory.
  const ownKey = Buffer.allocUnsafe(key.length - keyAt);
  copyBytes(key, keyAt, key.length, ownKey, 0);
  const content = stored === null || touched || !hasValue ? null : toClientValue(stored);
  return {
    keyspace,
    key: ownKey,
    version,
    deleted: stored === null,
    value: content === null ? NO_BYTES : detached(content.value),
    codec: content?.codec ?? 0,
    expiresAt: stored?.expiresAt ?? 0,
    touched,
    transaction,
    partition: 0,
  };
}
