/**
 * Reads an export from a snapshot of the whole cluster.
 * INVARIANT: The snapshot is closed before the process exits, even after a signal or a closed pipe, because every
 * node retains old data for it. After SIGKILL, the nodes close it when it has been idle for a minute.
 */
import type { RingkeepClient } from '../../client/index.ts';
import { messageWithoutCode, RingkeepError } from '../../common/errors.ts';
import { cleanUpBeforeExit } from '../shared/index.ts';
import { EXPORT_START, type ExportChunk, type ExportOptions, exportChunks } from './export-pages.ts';

/**
 * Takes a snapshot and yields the chunks of its export. A caller that passes `interrupt` handles Ctrl-C itself, by
 * aborting that signal. Rejects with the errors of `db.snapshot` and of the snapshot's reads.
 */
export async function* exportSnapshotChunks(
  client: RingkeepClient,
  options: ExportOptions,
  interrupt?: AbortSignal,
): AsyncGenerator<ExportChunk> {
  const stop = new AbortController();
  const signal = interrupt === undefined ? stop.signal : AbortSignal.any([interrupt, stop.signal]);
  const taking = client.snapshot({ signal });
  let closing: Promise<void> | undefined;
  const close = (): Promise<void> => {
    stop.abort();
    // A snapshot that could not be taken has nothing to close.
    closing ??= taking.then((snapshot) => snapshot.close()).catch(() => undefined);
    return closing;
  };
  const undo = cleanUpBeforeExit(close, interrupt ? ['SIGTERM', 'SIGHUP'] : ['SIGINT', 'SIGTERM', 'SIGHUP']);
  try {
    const snapshot = await taking;
    const source = { partitions: () => client.partitions(), pages: snapshot.pages.bind(snapshot) };
    yield* exportChunks(source, options, EXPORT_START, signal);
  } catch (error) {
    if (!(error instanceof RingkeepError) || error.code !== 'VIEW_GONE') throw error;
    const advice = 'the export is incomplete, and repeating the command starts it over';
    throw new RingkeepError(error.code, `${messageWithoutCode(error)}; ${advice}`);
  } finally {
    await close();
    undo();
  }
}
