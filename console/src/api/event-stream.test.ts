import { expect, it } from 'vitest';
import { createEventParser } from './event-stream.ts';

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
