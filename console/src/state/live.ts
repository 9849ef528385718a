/** Holds the one live stream of a tab. It stays open while the user changes pages, so the charts keep their history. */
import { readEvents } from '../api/event-stream.ts';
import type { Health, LiveFrame } from '../api/types.ts';
import { addFrame, type History, NO_HISTORY } from './history.ts';
import { RECONNECT_MS, repeatWhileVisible } from './repeat.ts';
import { createUserStore } from './store.ts';

/** `error` says why the stream is broken. The history then shows the past. */
export type Live = History & { readonly error: Error | null };

export const live = createUserStore<Live>({ ...NO_HISTORY, error: null });

function readFrames(signal: AbortSignal): Promise<void> {
  let isFirst = true;
  return readEvents('/live', { query: { partitionRates: true }, signal }, ({ data }) => {
    if (data === '') return;
    const frame: LiveFrame = JSON.parse(data);
    live.set({ ...addFrame(live.value, frame, isFirst), error: null });
    // After an error, the gateway starts over, perhaps with another router.
    isFirst = frame.error !== null;
  });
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
