/**
 * A progress bar on stderr, for a terminal only; silent everywhere else, so that logs of scripts stay readable.
 */
import { formatBytes } from '../../common/format.ts';
import { showStatusLine } from './output.ts';

const BAR_CELLS = 24;

/** How far a command has come. */
export interface Progress {
  /** Records or keys, as `of` names them. */
  readonly count: number;
  readonly of: 'records' | 'keys';
  /** Where the whole is measured in bytes of an input, not by `count`: those that are done. */
  readonly bytes?: number;
  /** The whole, about; null while it is not known. */
  readonly total: number | null;
}

function formatDuration(seconds: number): string {
  if (seconds < 100) return `${Math.ceil(seconds)} s`;
  return seconds < 6_000 ? `${Math.round(seconds / 60)} min` : `${(seconds / 3_600).toFixed(1)} h`;
}

/** Returns the end of a line for so many seconds that are left; nothing where they are not known. */
export function formatTimeLeft(seconds: number): string {
  return seconds > 0 && Number.isFinite(seconds) ? `, ${formatDuration(seconds)} left` : '';
}

/** Returns a bar with its percentage; a `part` above 1 counts as the whole. */
export function formatBar(fraction: number): string {
  const clamped = Math.min(1, fraction);
  const cells = Math.floor(clamped * BAR_CELLS);
  return `[${'#'.repeat(cells)}${'.'.repeat(BAR_CELLS - cells)}] ${Math.floor(clamped * 100)} %`;
}

/** Returns the text of a progress line, `seconds` after the command has begun at `first`. */
export function progressText(now: Progress, seconds: number, first: Progress): string {
  const { count, of, bytes, total } = now;
  const rate = seconds > 0 ? Math.round((count - first.count) / seconds) : 0;
  const tail = `${count.toLocaleString('en')} ${of}, ${rate.toLocaleString('en')}/s`;
  if (total === null || total === 0) return bytes === undefined ? tail : `${formatBytes(bytes)}, ${tail}`;
  const done = bytes ?? count;
  const left = (seconds * (total - done)) / (done - (first.bytes ?? first.count));
  return `${formatBar(done / total)}  ${tail}${formatTimeLeft(left)}`;
}

/** Redraws the progress line from `progress` until the returned function is called. */
export function showProgress(progress: () => Progress): () => void {
  const startedAt = performance.now();
  const first = progress();
  return showStatusLine(() => progressText(progress(), (performance.now() - startedAt) / 1_000, first));
}

/** Whether progress is shown, and so worth finding out. */
export function isProgressVisible(): boolean {
  return process.stderr.isTTY === true;
}
