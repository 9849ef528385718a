import { expect, it } from 'vitest';
import { GATEWAY_STREAMS_MAX } from '../../common/limits.ts';
import { streamsMaxFor } from './stream-slots.ts';

it('lowers the default limit on streams only for a gateway with little memory', () => {
  expect([streamsMaxFor(2 ** 31), streamsMaxFor(2 ** 28)]).toEqual([GATEWAY_STREAMS_MAX, 2_730]);
});
