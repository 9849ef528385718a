/**
 * The model of scans. Draws ranges with tiny pages and limits, and derives from their rows the state of each
 * key.
 */
import type { ScannedKey } from '../../src/client/index.ts';
import type { Actor } from './actor.ts';
import { type History, type Read, sawEntry } from './history.ts';
import { prefixOf, type Slot, type Space, slotsOf } from './keys.ts';

/** A range of shared keys, and how it is scanned. */
export interface Query {
  readonly prefix: string;
  readonly bounds: { gt?: string; gte?: string; lt?: string; lte?: string };
  readonly paging: { reverse?: boolean; limit?: number; pageBytes?: number };
  /** The keys of the range, in the order of the scan. */
  readonly slots: readonly Slot[];
}

/** Returns the query of all keys of a space. */
export function wholeOf(space: Space): Query {
  return { prefix: space.prefix, bounds: {}, paging: {}, slots: slotsOf(space) };
}

/** Draws a query of a space, or of one of its hash tags. */
export function drawQuery(actor: Actor, space: Space, tag?: string): Query {
  const all = slotsOf(space, tag);
  const bounds: Query['bounds'] = {};
  let [from, to] = [0, all.length];
  if (actor.chance(0.4)) {
    from = actor.between(0, all.length - 1);
    if (actor.chance(0.5)) bounds.gte = all[from]!.key;
    else bounds.gt = all[from++]!.key;
  }
  if (actor.chance(0.4)) {
    to = actor.between(0, all.length - 1);
    if (actor.chance(0.5)) bounds.lt = all[to]!.key;
    else bounds.lte = all[to++]!.key;
  }
  const reverse = actor.chance(0.4);
  const limit = actor.chance(0.4) ? { limit: actor.between(1, 5) } : {};
  const paging = { reverse, pageBytes: actor.pick([1, 1, 300, 65_536]), ...limit };
  const slots = all.slice(from, to);
  return { prefix: prefixOf(space, tag), bounds, paging, slots: reverse ? slots.reverse() : slots };
}

/** Returns the options of a scan. */
export function optionsOf({ bounds, paging }: Query): Query['bounds'] & Query['paging'] {
  return { ...bounds, ...paging };
}

/**
 * Checks the order and the number of a scan's rows. Returns the state that it shows for each key that it has
 * passed.
 */
export function sawRows(history: History, label: string, query: Query, rows: readonly ScannedKey[]): Read[] {
  const { slots, paging } = query;
  const places = rows.map(({ key }) => slots.findIndex((slot) => slot.key === key));
  const isOrdered = places.every((place, at) => place > (places[at - 1] ?? -1));
  const text = `${label} of ${query.prefix} with ${JSON.stringify(optionsOf(query))} returned ${rows.map(({ key }) => key)}`;
  history.expect(isOrdered && rows.length <= (paging.limit ?? Infinity), 'wrong range', text);
  const passed = rows.length === paging.limit ? slots.slice(0, places.at(-1)! + 1) : slots;
  return passed.map((slot, place) => sawEntry(slot, rows[places.indexOf(place)]));
}
