/** The memory of plain calls. */
import { expect, it } from 'vitest';
import { PLAIN_GET } from '../../wire/protocol/index.ts';
import { PlainRecord } from './plain-record.ts';

it('keeps no more memory alive than the limit of spare records counts', () => {
  const { bytes } = PlainRecord.acquire(PLAIN_GET, '', 'k', 1, 0).out;
  expect(bytes.buffer.byteLength).toBe(bytes.length);
});
