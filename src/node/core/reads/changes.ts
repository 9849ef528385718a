/**
 * From entries of the log to what those who watch are told: pure, the same at every leader, so that a watch goes on at the next one where it was.
 */

import { NO_BYTES } from '../../../common/bytes.ts';
import type { Change } from '../../../wire/protocol/index.ts';
import { type KeyEffect, splitUserKey, toClientValue } from '../state/index.ts';
import { isWithin, type KeyRange } from './key-range.ts';

/** What somebody wants to be told. */
export interface WatchFilter {
  readonly range: KeyRange;
  readonly keysOnly: boolean;
}

/** Returns what the entry at `version`, which has had these effects, has changed of that. */
export function changesOf(
  version: number,
  effects: readonly KeyEffect[],
  { range, keysOnly }: WatchFilter,
): Change[] {
  const changes: Change[] = [];
  for (const { key, stored, touched = false } of effects) {
    if (!isWithin(key, range)) continue;
    const omitsValue = stored === null || touched || keysOnly;
    const { value, codec } = omitsValue ? { value: NO_BYTES, codec: 0 } : toClientValue(stored);
    const expiresAt = stored?.expiresAt ?? 0;
    changes.push({
      ...splitUserKey(key),
      version,
      deleted: stored === null,
      value,
      codec,
      expiresAt,
      touched,
    });
  }
  return changes;
}
