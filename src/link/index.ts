/** Links clusters, as a client of each (docs/internals/links.md). Start reading at stream/link.ts. */

export * from './regions/index.ts';
export * from './standby/index.ts';
export { describeError, indexesOf, Member, Target } from './stream/index.ts';
