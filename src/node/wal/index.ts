/** Exports the write-ahead log (WAL) that all replicas of a node share. See docs/internals/log.md. */
export * from './contract.ts';
export { type DumpLine, dumpWal } from './dump.ts';
export { openEncryptedWal } from './encrypted-wal.ts';
export { makeRoomToStart } from './start-room.ts';
export { type OpenedWal, type OpenWalOptions, openWal, WAL_DEFAULTS } from './wal.ts';
