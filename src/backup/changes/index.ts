/** Lists and summarises the changes in the archive of a target, so that an operator can find the moment of a mistake. */
export type { Burst } from './bursts.ts';
export { type ChangeQuery, type ChangeSummary, listChanges, summarizeChanges } from './query.ts';
export { ArchiveReader, type Change } from './reader.ts';
