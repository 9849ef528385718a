import * as fc from 'fast-check';
import { Packr } from 'msgpackr';
import { expect, it } from 'vitest';
import { encodeValue } from '../../client/index.ts';
import { classifyMsgpack } from './msgpack.ts';

const LONG = [300, 70_000].flatMap((length) => [
  'Ôr'.repeat(length),
  Buffer.alloc(length, 0xd4),
  Array(length).fill(0xd4),
]);
const VALUES = fc.array(
  fc.oneof(
    fc.jsonValue().filter((value) => !JSON.stringify(value).includes('"__proto__"')),
    fc.uint8Array(),
    fc.date(),
    fc.bigInt(-(2n ** 63n), 2n ** 63n),
    fc.constantFrom(undefined, ...LONG),
  ),
  { maxLength: 4 },
);

it('accepts the values that the SDK writes, and finds a record after them', async () => {
  const record = new Packr({ useRecords: true }).pack({ name: 1 });
  await fc.assert(
    fc.property(VALUES, (values) => {
      const bytes = encodeValue('msgpack', values);
      const withRecord = Buffer.concat([Buffer.of(0x92), bytes, record]);
      expect([bytes, withRecord].map(classifyMsgpack)).toEqual(['plain', 'other']);
    }),
  );
});

it.each(['', '9201', '0101', 'dcffffdcffff01', 'ddffffffff', 'a261', 'd9', 'c1'])(
  'refuses "%s", which is not one value',
  (hex) => {
    expect(classifyMsgpack(Buffer.from(hex, 'hex'))).toBe('other');
  },
);
