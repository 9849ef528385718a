/**
 * A progress line on stderr, for a terminal only; silent everywhere else, so that logs of scripts stay readable.
 */
import { formatBytes } from '../../common/format.ts';
import { showLine } from '../shared/index.ts';

const BAR_CELLS = 24;

/** How far an import has come. */
export interface ProgressFigures {
  readonly records: number;
  readonly bytes: number;
  /** Null if it is not known. */
  readonly bytesTotal: number | null;
}

function timeText(seconds: number): string {
  if (seconds < 100) return `${Math.ceil(seconds)} s`;
  return seconds < 6_000 ? `${Math.round(seconds / 60)} min` : `${(seconds / 3_600).toFixed(1)} h`;
}

/** Returns the text of a progress line, `seconds` after a run has begun at `bytesBefore`. */
export function progressText(figures: ProgressFigures, seconds: number, bytesBefore: number): string {
  const { records, bytes, bytesTotal } = figures;
  const rate = seconds > 0 ? Math.round(records / seconds) : 0;
  const tail = `${records.toLocaleString('en')} records, ${rate.toLocaleString('en')}/s`;
  if (bytesTotal === null || bytesTotal === 0) return `${formatBytes(bytes)}, ${tail}`;
  const part = Math.min(1, bytes / bytesTotal);
  const cells = Math.floor(part * BAR_CELLS);
  const bar = `${'#'.repeat(cells)}${'.'.repeat(BAR_CELLS - cells)}`;
  const left = (seconds * (bytesTotal - bytes)) / (bytes - bytesBefore);
  return `[${bar}] ${Math.floor(part * 100)} %  ${tail}${left > 0 && Number.isFinite(left) ? `, ${timeText(left)} left` : ''}`;
}

/** Redraws the progress line from `figures` until the returned function is called. */
export function showProgress(figures: () => ProgressFigures): () => void {
  const startedAt = performance.now();
  const { bytes } = figures();
  return showLine(() => progressText(figures(), (performance.now() - startedAt) / 1_000, bytes));
}
