/** The ordered rows below the replicas of a node, on LevelDB: docs/internals/store.md. */
export * from './contract.ts';
export type { Mended } from './inspection.ts';
export {
  BatchTimes,
  LevelStore,
  type LevelStoreFigures,
  type NodeStore,
  openLevelStore,
} from './level-store.ts';
export type { LevelStoreOptions } from './options.ts';
export { closedError } from './range-removal.ts';
export { type StorageFigures, storageFigures } from './storage-figures.ts';
export { NO_VIEWS } from './views.ts';
