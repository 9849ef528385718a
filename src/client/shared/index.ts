/** Implements shared keyspaces, which every region can write (docs/internals/shared-keyspaces.md). Start reading at rows.ts. */
export * from './membership.ts';
export { decodeRow, isObsolete, isRowKey, type SharedRow } from './rows.ts';
