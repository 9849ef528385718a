/** Computes the state of a cluster at a moment from a target, and writes it to a cluster. */
export type { LoadCounts } from './loader.ts';
export { choosePoint, type Moment, mapAt, optionFor, type RestorePoint } from './point.ts';
export { RecordWriter } from './record-writer.ts';
export { type ExistingKeys, Restore, type RestorePlan } from './restore.ts';
export { findState } from './search.ts';
export { type Destination, Selection, type SelectionOptions, splitName } from './selection.ts';
export { type Loss, RestoredState } from './state.ts';
export { addressOf, isRecord, itemOf, type Row } from './step-items.ts';
