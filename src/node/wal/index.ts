/** The write-ahead log that all replicas of a node share: docs/internals/log.md. */
export * from './contract.ts';
export { type DumpLine, dumpWal } from './dump.ts';
export { readIfThere } from './recovery.ts';
export { type OpenedWal, type OpenWal, openWal, WAL_DEFAULTS } from './wal.ts';
