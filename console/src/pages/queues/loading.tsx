/** Polls the figures of queues and consumer groups, which are costly to count, and pages through lists by cursor. */
import { useEffect, useState } from 'preact/hooks';
import type { Loaded } from '../../state/loading.ts';
import { repeatWhileVisible } from '../../state/repeat.ts';
import { asSentence } from '../../text/format.ts';
import { Pager } from '../../ui/controls.tsx';

const POLL_MS = 10_000;
/** Counting reads a key for each message, so a slow count is followed by a pause of this many times its duration. */
const PAUSE_FACTOR = 20;

/** Polls `load`, and at once when `inputs` change. The last data stays until new data arrives, also after a failure. */
export function useGentlePoll<T>(
  load: (signal: AbortSignal) => Promise<T>,
  inputs: readonly unknown[],
): Loaded<T> {
  const [loaded, setLoaded] = useState<Loaded<T>>({ data: null, error: null });
  useEffect(() => {
    let pauseMs = POLL_MS;
    const poll = async (signal: AbortSignal): Promise<void> => {
      const startedAt = performance.now();
      const data = await load(signal);
      pauseMs = Math.max(POLL_MS, PAUSE_FACTOR * (performance.now() - startedAt));
      if (!signal.aborted) setLoaded({ data, error: null });
    };
    return repeatWhileVisible(
      () => pauseMs,
      poll,
      (error) => setLoaded(({ data }) => ({ data, error })),
    );
  }, inputs);
  return loaded;
}

/** Returns the note of a card: `usual`, or a warning if its data could not be renewed. */
export function noteOf({ data, error }: Loaded<unknown>, usual: string): string {
  return data && error ? `Out of date. ${asSentence(error.message)}` : usual;
}

/** The cursors of the pages that lead to the current one. The first page has none. */
export type Trail = readonly string[];

interface TrailPagerProps {
  readonly noun: string;
  readonly trail: Trail;
  /** The cursor of the page after the one that is shown. */
  readonly next: string | null;
  readonly onChange: (trail: Trail) => void;
}

/** The buttons for the previous and next page, unless there is only one. */
export function TrailPager({ noun, trail, next, onChange }: TrailPagerProps) {
  if (trail.length === 0 && next === null) return null;
  // While the next page loads, the page that is shown still has its cursor.
  const hasNext = next !== null && next !== trail.at(-1);
  return (
    <Pager
      noun={noun}
      onPrevious={trail.length > 0 ? () => onChange(trail.slice(0, -1)) : null}
      onNext={hasNext ? () => onChange([...trail, next]) : null}
    >
      Page {trail.length + 1}
    </Pager>
  );
}
