import { expect, it } from 'vitest';
import { delimited } from '../../../test/support/generators/truncated-messages.ts';
import { etcdMethod } from './methods.ts';

const MALFORMED = 'INVALID_ARGUMENT: malformed message';

/** Encodes a TxnResponse with one range, which has this KeyValue. */
const responseWith = (keyValue: Buffer): Buffer => delimited(3, delimited(1, delimited(2, keyValue)));

it('refuses a value, a token or a number that is cut off', () => {
  const fields = [
    ['txn', delimited(5, Buffer.from('n10')), responseWith],
    ['authenticate', delimited(2, Buffer.from('token')), (field: Buffer) => field],
    ['keepAlive', Buffer.from('18808080808001', 'hex'), (field: Buffer) => field],
  ] as const;
  for (const [name, field, wrap] of fields) {
    const [, , decode] = etcdMethod(name);
    expect(() => decode(wrap(field))).not.toThrow();
    for (let length = 1; length < field.length; length += 1)
      expect(() => decode(wrap(field.subarray(0, length))), `${name}, ${length} bytes`).toThrow(MALFORMED);
  }
});

it('accepts a binary value, and the negative TTL of an expired lease', () => {
  expect(() => etcdMethod('txn')[2](responseWith(delimited(5, Buffer.of(0xff))))).not.toThrow();
  expect(etcdMethod('keepAlive')[2](Buffer.from('18ffffffffffffffffff01', 'hex'))).toEqual({ ttl: -1 });
});
