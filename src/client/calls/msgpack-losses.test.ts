import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import { CODEC_TAGS, checkRewritable, decodeValue, encodeValue } from './codec.ts';

const write = (value: unknown): Uint8Array => encodeValue('msgpack', value);
const read = (bytes: Uint8Array): unknown => decodeValue(CODEC_TAGS.msgpack, bytes);
const check = (value: Uint8Array): void => checkRewritable({ codec: CODEC_TAGS.msgpack, value });

it('keeps an object with more properties than 16 bits can count', () => {
  const value = [Object.fromEntries(Array.from({ length: 2 ** 16 }, (_, at) => [`k${at}`, at]))];
  expect(JSON.stringify(read(write(value)))).toBe(JSON.stringify(value));
});

it.each([
  ['a property named __proto__', JSON.parse('{"__proto__":1}')],
  ['a bigint beyond 64 bits', 2n ** 64n],
])('refuses %s at any depth', (description, part) => {
  expect(() => write([part])).toThrow(`${description} cannot be stored (at value[0]`);
  let deep = part;
  for (let level = 0; level < 16_000; level++) deep = [deep];
  expect(() => write(deep)).toThrow(`${description} cannot be stored`);
});

it('lets an update rewrite whatever the SDK writes', async () => {
  const scalar = fc.oneof(
    fc.string({ unit: 'binary', size: 'medium' }),
    fc.double(),
    fc.integer(),
    fc.date(),
    fc.uint8Array(),
    fc.constantFrom(undefined, '__proto__', 'é'.repeat(40_000), new Date(1_000), new Date(1), 2n ** 60n),
  );
  const record = fc.record({ list: fc.array(scalar), empty: fc.constant({}), last: scalar });
  await fc.assert(fc.property(fc.array(record), (value) => check(write(value))));
});

it.each([
  ['810102', 'a key that is not a string'],
  ['82a16181a16290c002', 'a key that is not a string'],
  [`9181a9${Buffer.from('__proto__').toString('hex')}01`, 'a property named __proto__'],
  ['a2c080', 'text that is not UTF-8'],
  ['81a3eda08001', 'text that is not UTF-8'],
  [`d941${'78'.repeat(64)}ff`, 'text that is not UTF-8'],
  ['d5000102', 'an extension'],
  ['d54201ff', 'an extension'],
  ['d473009101', 'an extension'],
  ['d7ff1d6f345400000001', 'a timestamp that no Date holds exactly'],
  ['c70cff000000007fffffffffffffff', 'a timestamp that no Date holds exactly'],
  ['d5ff0000', 'a timestamp that no Date holds exactly'],
])('does not let an update rewrite %s, which has %s', (hex, reason) => {
  expect(() => check(Buffer.from(hex, 'hex'))).toThrow(reason);
});
