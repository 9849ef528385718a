/** The value log, which keeps large values out of LevelDB (docs/internals/value-log.md). */
export { Collector } from './collector.ts';
export { decryptRows } from './encrypted-rows.ts';
export { decodePointer, parseValueFileName, pointedBytes, withoutFileRows } from './format.ts';
export type { ValueHost } from './host.ts';
export { resolveRows } from './page-values.ts';
export { openValueLog } from './repair.ts';
export type { ValueFile, ValueFileSet } from './value-file.ts';
export { ValueLog } from './value-log.ts';
export { WritePause } from './write-pause.ts';
