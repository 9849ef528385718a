/** Collects the keys of one replica whose values are not known any more, and makes few ranges of them. */
import { LOST_RANGES_MAX } from '../../common/limits.ts';
import { ALL_KEYS, type Command, commandDependencies, isLost, keyCommands, keyToHex } from '../core/index.ts';
import { type RowRange, rangesOverlap } from '../store/index.ts';
import type { LostKeys } from '../wal/index.ts';

/** See the head of this file. It may name more keys than it was told, never fewer. */
export class SuspectKeys {
  #ranges: LostKeys[];

  constructor(initial: readonly LostKeys[]) {
    this.#ranges = [...initial];
  }

  addAll(): void {
    this.#ranges = [ALL_KEYS];
  }

  /** Adds what a range of the store has of `values`, the replica's table of them. */
  addRows(rows: RowRange, values: RowRange): void {
    if (!rangesOverlap(rows, values)) return;
    const toHexKey = (key: Uint8Array): string => keyToHex(key.subarray(values.from.length));
    this.#ranges.push([
      Buffer.compare(rows.from, values.from) > 0 ? toHexKey(rows.from) : ALL_KEYS[0],
      Buffer.compare(rows.to, values.to) < 0 ? toHexKey(rows.to) : ALL_KEYS[1],
    ]);
  }

  addKey(key: Uint8Array): void {
    if (isLost(this.#ranges, key)) return;
    this.#ranges.push([keyToHex(key), `${keyToHex(key)}00`]);
    if (this.#ranges.length > 2 * LOST_RANGES_MAX) this.#ranges = this.ranges();
  }

  /**
   * Adds the keys of a command that may not be decided as it was the first time: it depends on a key in doubt; or on any key, where
   * it may be in the store already; or it may have been a duplicate.
   */
  addCommand(command: Command, known: { readonly mark: boolean; readonly sessions: boolean }): void {
    // Each key by itself, and the same however often.
    if (command.kind === 'expireKeys') return;
    const needs = commandDependencies(command);
    if (known.sessions && needs.every(({ key }) => known.mark && !isLost(this.#ranges, key))) return;
    for (const { key } of [...needs, ...keyCommands(command)]) this.addKey(key);
  }

  /** In order and apart; where they are too many, neighbours are joined. */
  ranges(): LostKeys[] {
    const merged: [string, string][] = [];
    for (const [from, to] of this.#ranges.toSorted(([a], [b]) => (a < b ? -1 : 1))) {
      const last = merged.at(-1);
      if (last === undefined || last[1] < from) merged.push([from, to]);
      else if (last[1] < to) last[1] = to;
    }
    const size = Math.ceil(merged.length / LOST_RANGES_MAX);
    return merged.flatMap(([from], at): LostKeys[] =>
      at % size === 0 ? [[from, merged[Math.min(at + size, merged.length) - 1]![1]]] : [],
    );
  }
}
