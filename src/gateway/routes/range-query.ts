/** Defines the parameters with which scans, counts and watches select a range of keys. */
import type { RangeOptions } from '../../client/index.ts';
import { bytesOfUrlText, ENCODING, schema } from '../http/index.ts';

const BOUNDS = ['gt', 'gte', 'lt', 'lte'] as const;

export const RANGE_QUERY = {
  prefix: schema.text('Only keys that begin with this.'),
  gt: schema.text('Only keys greater than this.', { minLength: 1 }),
  gte: schema.text('Only keys greater than or equal to this.', { minLength: 1 }),
  lt: schema.text('Only keys less than this.', { minLength: 1 }),
  lte: schema.text('Only keys less than or equal to this.', { minLength: 1 }),
  encoding: ENCODING,
};

/** The parsed parameters of `RANGE_QUERY`. */
export type RangeQuery = { readonly [Name in keyof typeof RANGE_QUERY]?: string };

/**
 * Returns the prefix and the bounds of a query as bytes.
 * @throws Problem
 */
export function rangeIn(query: RangeQuery): { prefix: Uint8Array; bounds: RangeOptions } {
  const bytesOf = (name: keyof RangeQuery) =>
    bytesOfUrlText(query[name] ?? '', query.encoding, `the parameter ${name}`);
  const given = BOUNDS.filter((name) => query[name] !== undefined);
  return {
    prefix: bytesOf('prefix'),
    bounds: Object.fromEntries(given.map((name) => [name, bytesOf(name)])),
  };
}
