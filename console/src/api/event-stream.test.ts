import { expect, it, onTestFinished, vi } from 'vitest';
import { createEventParser, readEvents } from './event-stream.ts';

it('finds the same events wherever a stream is cut into chunks', () => {
  const stream =
    'retry: 1000\nevent: ready\nid: a\ndata: {}\n\nid: b\n\ndata: "id: \u2028"\n\ndata: unfinished';
  for (let cut = 0; cut <= stream.length; cut++) {
    expect([stream.slice(0, cut), stream.slice(cut)].flatMap(createEventParser())).toEqual([
      { event: 'ready', id: 'a', data: '{}' },
      { event: 'message', id: 'b', data: '' },
      { event: 'message', id: null, data: '"id: \u2028"' },
    ]);
  }
});

it('keeps a stream that sends only ids, and gives it up when it falls silent', async () => {
  const { readable, writable } = new TransformStream<Uint8Array, Uint8Array>();
  const writer = writable.getWriter();
  vi.useFakeTimers();
  vi.stubGlobal('fetch', async (_: string, { signal }: RequestInit) => {
    signal!.addEventListener('abort', () => writer.abort());
    return new Response(readable);
  });
  onTestFinished(() => void vi.useRealTimers().unstubAllGlobals());
  const onError = vi.fn();
  const reading = readEvents('/watch', {}, () => {}).catch(onError);
  for (let id = 0; id < 10; id++) {
    await writer.write(new TextEncoder().encode(`id: ${id}\n\n`));
    await vi.advanceTimersByTimeAsync(5_000);
  }
  expect(onError).not.toHaveBeenCalled();
  await vi.advanceTimersByTimeAsync(20_000);
  await reading;
  expect(onError.mock.calls).toMatchObject([[{ code: 'NO_ANSWER' }]]);
});
