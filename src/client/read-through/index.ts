/** Implements `getOrLoad`, the read-through cache (docs/reference/caching.md). Start reading at read-through.ts. */
export type { Loader, LoadOptions } from './options.ts';
export { ReadThrough } from './read-through.ts';
