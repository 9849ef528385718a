/** The write-ahead log that all replicas of a node share: docs/internals/log.md. */
export * from './contract.ts';
export { type DumpLine, dumpWal } from './dump.ts';
export { tryReadFile } from './recovery.ts';
export { type OpenedWal, type OpenWalOptions, openWal, WAL_DEFAULTS } from './wal.ts';
