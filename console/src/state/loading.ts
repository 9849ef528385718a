/** Connects components to requests: loads that follow their inputs, polls, and actions of the user. */
import { useEffect, useRef, useState } from 'preact/hooks';
import { repeatWhileVisible } from './repeat.ts';
import { createUserStore, useStore } from './store.ts';

/** The state of a request. Both fields are null while it is first loading. */
export interface Loaded<T> {
  readonly data: T | null;
  readonly error: Error | null;
}

const NOTHING = { data: null, error: null };

/**
 * Runs `load` whenever `inputs` change, and cancels the previous run. The previous data stays until the new data
 * arrives, so that a list does not flicker.
 */
export function useLoad<T>(
  load: (signal: AbortSignal) => Promise<T>,
  inputs: readonly unknown[],
): Loaded<T> & { readonly isLoading: boolean; reload(): void } {
  const [round, setRound] = useState(0);
  const id = JSON.stringify([round, ...inputs]);
  const [result, setResult] = useState<Loaded<T> & { id: string }>({ ...NOTHING, id: '' });
  useEffect(() => {
    const controller = new AbortController();
    const settle = (loaded: Loaded<T>) => controller.signal.aborted || setResult({ ...loaded, id });
    load(controller.signal).then(
      (data) => settle({ data, error: null }),
      (error: Error) => settle({ data: null, error }),
    );
    return () => controller.abort();
  }, [id]);
  return { ...result, isLoading: result.id !== id, reload: () => setRound((last) => last + 1) };
}

/** Data that is polled while a page shows it. */
export interface Poll<T> {
  /**
   * A hook that polls while its component is mounted, and at once when `trigger` changes. After a failure, it returns
   * the error and the last data.
   */
  use(trigger?: unknown): Loaded<T>;
  /** Polls at once, or right after the request in progress, if a page shows the data. */
  refresh(): void;
}

/** Defines a poll. All components that use it share one request. */
export function definePoll<T>(
  intervalMs: number | (() => number),
  load: (signal: AbortSignal) => Promise<T>,
): Poll<T> {
  const store = createUserStore<Loaded<T>>(NOTHING);
  let users = 0;
  let stop = (): void => {};
  let running: { readonly signal: AbortSignal; isOutdated: boolean } | null = null;
  const poll = async (signal: AbortSignal): Promise<void> => {
    const run = { signal, isOutdated: true };
    running = run;
    try {
      while (run.isOutdated) {
        run.isOutdated = false;
        store.set({ data: await load(signal), error: null });
      }
    } finally {
      if (running === run) running = null;
    }
  };
  const refresh = (): void => {
    // Cancelling instead would let frequent triggers keep a slow request from ever finishing.
    if (running?.signal.aborted === false) running.isOutdated = true;
    else if (users > 0) {
      stop();
      stop = repeatWhileVisible(intervalMs, poll, (error) => store.set({ data: store.value.data, error }));
    }
  };
  const usePoll = (trigger?: unknown): Loaded<T> => {
    useEffect(() => {
      users++;
      return () => {
        if (--users === 0) stop();
      };
    }, []);
    useEffect(refresh, [trigger]);
    return useStore(store);
  };
  return { use: usePoll, refresh };
}

/** The state of something that the user has asked for, such as a write. */
export interface Action {
  readonly isBusy: boolean;
  readonly error: Error | null;
  /** Runs `work`, unless an earlier one is still running. */
  run(work: () => Promise<unknown>): Promise<void>;
}

/** Returns an action. Its button can stay enabled, and so keep the focus, because a second click is ignored. */
export function useAction(): Action {
  const isRunning = useRef(false);
  const [state, setState] = useState({ isBusy: false, error: null as Error | null });
  const run = async (work: () => Promise<unknown>): Promise<void> => {
    if (isRunning.current) return;
    isRunning.current = true;
    setState({ isBusy: true, error: null });
    let error: Error | null = null;
    try {
      await work();
    } catch (thrown) {
      error = thrown as Error;
    }
    isRunning.current = false;
    setState({ isBusy: false, error });
  };
  return { ...state, run };
}
