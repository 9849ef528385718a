/** Reads server-sent events with `fetch`, because `EventSource` cannot send an `Authorization` header. */
import { ApiError, noAnswer, type RequestOptions, request } from './http.ts';

/** On each stream, the gateway sends something every few seconds, even if nothing happens. */
const SILENCE_MS_MAX = 20_000;

/** One block of a stream. `data` is empty if the block only advances the id. */
export interface ServerEvent {
  readonly event: string;
  readonly id: string | null;
  readonly data: string;
}

/** Returns a function that takes the chunks of a stream, and returns the events that each chunk completes. */
export function createEventParser(): (chunk: string) => ServerEvent[] {
  let rest = '';
  return (chunk) => {
    const blocks = (rest + chunk).split('\n\n');
    rest = blocks.pop()!;
    return blocks.map((block) => {
      const lines = block.split('\n');
      const field = (name: string) =>
        lines.filter((line) => line.startsWith(`${name}: `)).map((line) => line.slice(name.length + 2));
      return {
        event: field('event')[0] ?? 'message',
        id: field('id')[0] ?? null,
        data: field('data').join('\n'),
      };
    });
  };
}

/**
 * Passes each event of a stream to `onEvent`, and resolves when the gateway ends the stream.
 * @throws ApiError if the stream is refused, breaks off, falls silent, or ends with a problem
 */
export async function readEvents(
  path: string,
  options: RequestOptions,
  onEvent: (event: ServerEvent) => void,
): Promise<void> {
  const controller = new AbortController();
  const { signal } = controller;
  const abort = () => controller.abort();
  const startTimer = () => setTimeout(abort, SILENCE_MS_MAX);
  options.signal?.addEventListener('abort', abort);
  let timer = startTimer();
  try {
    const { body } = await request(path, { ...options, signal });
    const reader = body!.pipeThrough(new TextDecoderStream()).getReader();
    const parse = createEventParser();
    for (;;) {
      const { done, value } = await reader.read().catch(() => {
        throw noAnswer();
      });
      if (done) return;
      clearTimeout(timer);
      timer = startTimer();
      for (const event of parse(value)) {
        if (event.event === 'problem') throw new ApiError(JSON.parse(event.data));
        onEvent(event);
      }
    }
  } finally {
    clearTimeout(timer);
    options.signal?.removeEventListener('abort', abort);
  }
}
