/** Judges which moments a target can restore. `verify`, `restore`, `prune`, `list` and the service all ask it. */
export { Inspection, type RestorableMoment } from './inspection.ts';
export { type ReadSegment, voteName } from './segment-facts.ts';
export { reachingFurthest, type Span } from './span.ts';
