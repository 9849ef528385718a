/** Tells what a standby has from its primary's access policy, and which changes it therefore accepts. It does no I/O. */
export * from './changes.ts';
export * from './copy-record.ts';
