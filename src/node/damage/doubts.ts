/** Collects the keys of one replica whose values are not known any more, and makes few ranges of them. */
import { LOST_RANGES_MAX } from '../../common/limits.ts';
import { ALL_KEYS, type Command, hexOf, isLost, keyCommands, needsOf } from '../core/index.ts';
import { overlap, type RowRange } from '../store/index.ts';
import type { LostKeys } from '../wal/index.ts';

/** See the head of this file. It may name more keys than it was told, never fewer. */
export class Doubts {
  #ranges: LostKeys[];

  constructor(before: readonly LostKeys[]) {
    this.#ranges = [...before];
  }

  addAll(): void {
    this.#ranges = [ALL_KEYS];
  }

  /** Adds what a range of the store has of `values`, the replica's table of them. */
  addRows(rows: RowRange, values: RowRange): void {
    if (!overlap(rows, values)) return;
    const inTable = (key: Uint8Array): string => hexOf(key.subarray(values.from.length));
    this.#ranges.push([
      Buffer.compare(rows.from, values.from) > 0 ? inTable(rows.from) : ALL_KEYS[0],
      Buffer.compare(rows.to, values.to) < 0 ? inTable(rows.to) : ALL_KEYS[1],
    ]);
  }

  addKey(key: Uint8Array): void {
    if (isLost(this.#ranges, key)) return;
    this.#ranges.push([hexOf(key), `${hexOf(key)}00`]);
    if (this.#ranges.length > 2 * LOST_RANGES_MAX) this.#ranges = this.ranges();
  }

  /**
   * Adds the keys of a command that may not be decided as it was the first time: it depends on a key in doubt; or on any key, where
   * it may be in the store already; or it may have been a duplicate.
   */
  addCommand(command: Command, known: { readonly mark: boolean; readonly sessions: boolean }): void {
    // Each key by itself, and the same however often.
    if (command.kind === 'expireKeys') return;
    const needs = needsOf(command);
    if (known.sessions && needs.every(({ key }) => known.mark && !isLost(this.#ranges, key))) return;
    for (const { key } of [...needs, ...keyCommands(command)]) this.addKey(key);
  }

  /** In order and apart; where they are too many, neighbours are joined. */
  ranges(): LostKeys[] {
    const apart: [string, string][] = [];
    for (const [from, to] of this.#ranges.toSorted(([a], [b]) => (a < b ? -1 : 1))) {
      const last = apart.at(-1);
      if (last === undefined || last[1] < from) apart.push([from, to]);
      else if (last[1] < to) last[1] = to;
    }
    const size = Math.ceil(apart.length / LOST_RANGES_MAX);
    return apart.flatMap(([from], at): LostKeys[] =>
      at % size === 0 ? [[from, apart[Math.min(at + size, apart.length) - 1]![1]]] : [],
    );
  }
}
