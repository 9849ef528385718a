/** The stored format of backups (docs/internals/backup.md). */
export * from './catalog.ts';
export * from './change-sorter.ts';
export * from './clock-changes.ts';
export * from './descriptor.ts';
export * from './envelope.ts';
export * from './internal-rows.ts';
export * from './manifest.ts';
export * from './read-ahead.ts';
export * from './repository.ts';
export * from './rows.ts';
export * from './segment.ts';
export * from './settings-revisions.ts';
export * from './splits.ts';
export * from './standby.ts';
export * from './unreadable.ts';
