/**
 * Repeats polls and reconnects streams.
 * INVARIANT: a hidden tab sends no requests and holds no streams.
 */

/** The pause before a stream that has ended is opened again. */
export const RECONNECT_MS = 2_000;

function pause(ms: number, signal: AbortSignal): Promise<void> {
  return new Promise((resolve) => {
    const end = (): void => {
      clearTimeout(timer);
      signal.removeEventListener('abort', end);
      resolve();
    };
    const timer = setTimeout(end, ms);
    signal.addEventListener('abort', end);
  });
}

/**
 * Runs `work` again and again while the tab is visible, with `pauseMs` between the end of one run and the start
 * of the next. `onError` gets its failures, except cancellations. Returns the function that stops it.
 */
export function repeatWhileVisible(
  pauseMs: number | (() => number),
  work: (signal: AbortSignal) => Promise<void>,
  onError: (error: Error) => void,
): () => void {
  let controller = new AbortController();
  const restart = async (): Promise<void> => {
    controller.abort();
    controller = new AbortController();
    const { signal } = controller;
    while (!signal.aborted && !document.hidden) {
      await work(signal).catch((error: Error) => signal.aborted || onError(error));
      if (!signal.aborted) await pause(typeof pauseMs === 'number' ? pauseMs : pauseMs(), signal);
    }
  };
  document.addEventListener('visibilitychange', restart);
  restart();
  return () => {
    document.removeEventListener('visibilitychange', restart);
    controller.abort();
  };
}
