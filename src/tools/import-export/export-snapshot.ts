/**
 * Reads an export from a snapshot of the whole cluster.
 * INVARIANT: The snapshot is closed before the process exits, even after a signal or a closed pipe, because every
 * node retains old data for it. After SIGKILL, the nodes close it when it has been idle for a minute.
 */

import type { RingkeepClient } from '../../client/index.ts';
import { RingkeepError } from '../../common/errors.ts';
import { cleanUpBeforeExit } from '../shared/index.ts';
import {
  EXPORT_START,
  type ExportChunk,
  type ExportOptions,
  exportChunks,
  type PageSource,
} from './export-pages.ts';

/** How an export uses its snapshot. */
export interface SnapshotUse {
  /** A caller that passes this signal handles Ctrl-C itself, by aborting it. */
  readonly interrupt: AbortSignal | undefined;
  /** The timeout for taking the snapshot, and for reading each of its pages, in ms. */
  readonly timeoutMs: number;
  /** Called if the snapshot cannot be taken or read. Returns the source of the remaining pages, or throws. */
  onFailure(error: RingkeepError): PageSource;
}

/** Takes a snapshot and yields the chunks of its export. Rejects with the errors of `onFailure` and of its source. */
export async function* exportSnapshotChunks(
  client: RingkeepClient,
  options: ExportOptions,
  { interrupt, timeoutMs, onFailure }: SnapshotUse,
): AsyncGenerator<ExportChunk> {
  const stop = new AbortController();
  const signal = interrupt === undefined ? stop.signal : AbortSignal.any([interrupt, stop.signal]);
  const taking = client.snapshot({ signal, timeoutMs });
  // The first page reports the error.
  taking.catch(() => undefined);
  let closing: Promise<void> | undefined;
  const closeSnapshot = (): Promise<void> => {
    // A snapshot that could not be taken has nothing to close.
    closing ??= taking.then((snapshot) => snapshot.close()).catch(() => undefined);
    return closing;
  };
  const close = (): Promise<void> => {
    stop.abort();
    return closeSnapshot();
  };
  let fallback: PageSource | null = null;
  const source: PageSource = {
    context: client.context,
    async *pages(request) {
      let { cursor = EXPORT_START.cursor } = request;
      if (fallback === null) {
        try {
          for await (const page of (await taking).pages({ ...request, timeoutMs })) {
            cursor = page.cursor;
            yield page;
          }
          return;
        } catch (error) {
          if (signal.aborted || !(error instanceof RingkeepError)) throw error;
          fallback = onFailure(error);
          void closeSnapshot();
        }
      }
      yield* fallback.pages({ ...request, cursor });
    },
  };
  const undo = cleanUpBeforeExit(close, interrupt ? ['SIGTERM', 'SIGHUP'] : ['SIGINT', 'SIGTERM', 'SIGHUP']);
  try {
    yield* exportChunks(source, options, EXPORT_START, signal);
  } finally {
    await close();
    undo();
  }
}
