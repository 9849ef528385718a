/** Holds the one live stream of a tab. It stays open while the user changes pages, so the charts keep their history. */
import { readEvents } from '../api/event-stream.ts';
import type { Health } from '../api/types.ts';
import { addFrame, type History, NO_HISTORY } from './history.ts';
import { RECONNECT_MS, repeatWhileVisible } from './repeat.ts';
import { createUserStore } from './store.ts';

/** The gateway sends a frame every second, and every few seconds even if the cluster does not answer. */
const SILENCE_MS_MAX = 20_000;

/** `error` says why the stream is broken. The history then shows the past. */
export type Live = History & { readonly error: Error | null };

export const live = createUserStore<Live>({ ...NO_HISTORY, error: null });

/** Reads frames until the stream ends, or stays silent for so long that the last frame would mislead. */
async function readFrames(signal: AbortSignal): Promise<void> {
  const controller = new AbortController();
  const abort = () => controller.abort();
  signal.addEventListener('abort', abort);
  let timer = setTimeout(abort, SILENCE_MS_MAX);
  try {
    await readEvents('/live', { query: { partitionRates: true }, signal: controller.signal }, ({ data }) => {
      clearTimeout(timer);
      timer = setTimeout(abort, SILENCE_MS_MAX);
      if (data !== '') live.set({ ...addFrame(live.value, JSON.parse(data)), error: null });
    });
  } finally {
    clearTimeout(timer);
    signal.removeEventListener('abort', abort);
  }
}

/** Feeds `live` until the returned function is called. */
export function followCluster(): () => void {
  return repeatWhileVisible(RECONNECT_MS, readFrames, (error) => live.set({ ...live.value, error }));
}

/** Returns the cluster's health, `offline` while the stream is broken, or `checking` before the first verdict. */
export function healthOf({ frame, error }: Live): Health | 'offline' | 'checking' {
  if (error !== null) return 'offline';
  return frame?.error ? 'unavailable' : (frame?.health ?? 'checking');
}
