/**
 * Exports the ordered key-value store, built on LevelDB, that holds the data of a node's replicas. See
 * docs/internals/store.md.
 */
export * from './contract.ts';
export {
  LevelStore,
  type LevelStoreStats,
  type NodeStore,
  openLevelStore,
} from './level-store.ts';
export type { LevelStoreOptions } from './options.ts';
export { cachesFor, LEVEL_STORE_DEFAULTS } from './options.ts';
export { closedError } from './range-removal.ts';
export { computeStorageStats } from './storage-stats.ts';
export { TableIndex } from './table-indexes.ts';
export { EMPTY_VIEW_STATS } from './views.ts';
export { BatchTimes } from './write-queue.ts';
