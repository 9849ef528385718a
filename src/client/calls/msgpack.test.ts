/** Tests the reader and the writer of MessagePack, with msgpackr as the reference. */
import { runInNewContext } from 'node:vm';
import * as fc from 'fast-check';
import { Packr } from 'msgpackr';
import { expect, it } from 'vitest';
import { eventually } from '../../../test/support/wait.ts';
import { borrowEncoded, CODEC_TAGS, decodeValue, encodeValue } from './codec.ts';

const write = (value: unknown): Buffer => encodeValue('msgpack', value) as Buffer;
const read = (bytes: Uint8Array): unknown => decodeValue(CODEC_TAGS.msgpack, bytes);
const readHex = (hex: string): unknown => read(Buffer.from(hex, 'hex'));

const LENGTHS = [0, 10, 11, 15, 16, 31, 32, 48, 49, 85, 86, 255, 256, 21_846, 65_535, 65_536];
const TEXTS = fc.oneof(
  fc.string({ unit: 'binary' }),
  fc.string({ size: 'medium' }),
  fc
    .tuple(fc.constantFrom('a', 'é', '\ufeff', '\ufffd', '🙂'), fc.constantFrom(...LENGTHS))
    .map(([char, length]) => char.repeat(length)),
);
const SCALARS = fc.oneof(
  TEXTS,
  fc.double().filter((number) => !Object.is(number, -0)),
  fc
    .tuple(fc.constantFrom(1, -1), fc.constantFrom(5, 7, 8, 15, 16, 31, 32), fc.integer({ min: -1, max: 1 }))
    .map(([sign, bits, offset]) => sign * 2 ** bits + offset),
  fc.bigInt(2n ** 53n, 2n ** 64n - 1n),
  fc.bigInt(-(2n ** 63n), -(2n ** 53n)),
  fc.date(),
  fc.date({ min: new Date(-2_000), max: new Date(2 ** 35 * 1_000) }),
  fc.integer().map((seconds) => new Date(seconds * 4_000)),
  fc.constantFrom(...LENGTHS).map((length) => Buffer.alloc(length, 200)),
  fc.constantFrom(true, false, null, undefined),
);
const VALUES = fc.array(fc.oneof(SCALARS, fc.array(SCALARS), fc.dictionary(TEXTS, SCALARS)), {
  maxLength: 20,
});

it('writes the bytes that msgpackr writes, and reads its forms', async () => {
  const [fixed, shortest] = [false, true].map(
    (variableMapSize) => new Packr({ useRecords: false, variableMapSize }),
  );
  await fc.assert(
    fc.property(VALUES, (value) => {
      expect(write(value).equals(fixed!.pack(value))).toBe(true);
      expect(write(read(shortest!.pack(value))).equals(write(value))).toBe(true);
    }),
  );
});

it('keeps an object with more properties than 16 bits can count', () => {
  const entries = Array.from({ length: 2 ** 16 }, (_, at) => [`k${at}`, at]);
  expect(JSON.stringify(Object.entries(read(write(Object.fromEntries(entries))) as object))).toBe(
    JSON.stringify(entries),
  );
});

it('tells similar names apart', () => {
  const value = [{ a1b2c: 1, a2b1c: 2 }, { a2b1c: 3 }, { é: 4, Ã: 5, 'Ã©': 6, '': 7 }];
  expect(read(write(value))).toEqual(value);
});

it('writes the dates and bytes of another realm', () => {
  expect(read(write(runInNewContext('[new Date(5), Uint8Array.of(1)]')))).toEqual([
    new Date(5),
    Buffer.of(1),
  ]);
});

it('lets a getter encode another value', () => {
  const value = {
    first: 'kept',
    get inner() {
      return write(['other']);
    },
  };
  expect(read(write(value))).toEqual({ first: 'kept', inner: write(['other']) });
});

it('keeps the nanoseconds of a timestamp until its date is changed', () => {
  for (const hex of ['d7ff1d6f345400000001', 'c70cff075bcd15ffffffffffffffff']) {
    const date = readHex(hex) as Date;
    expect(date.getUTCMilliseconds()).toBe(123);
    expect(write(date).toString('hex')).toBe(hex);
    date.setTime(7);
    expect(write(date)).toEqual(write(new Date(7)));
  }
});

it.each([
  ['810102', 'a key that is not a string'],
  ['81c002', 'a key that is not a string'],
  ['a2c080', 'text that is not UTF-8'],
  ['81a3eda08001', 'text that is not UTF-8'],
  [`d941${'78'.repeat(64)}ff`, 'text that is not UTF-8'],
  ['d5000102', 'an extension of type 0'],
  ['d40501', 'an extension of type 5'],
  ['d54201ff', 'an extension of type 66'],
  ['d473009101', 'an extension of type 115'],
  ['c70cff000000007fffffffffffffff', 'a timestamp that no Date can hold'],
  ['d5ff0000', 'a timestamp that no Date can hold'],
])('refuses to read %s, which has %s', (hex, reason) => {
  expect(() => readHex(hex)).toThrow(reason);
});

it.each(['', 'c1', '0101', 'a261', 'cb00', 'c40501', 'ddffffffff', 'dfffffffff', '81a161'])(
  'refuses the malformed "%s"',
  (hex) => expect(() => readHex(hex)).toThrow('INVALID_ARGUMENT: the stored value cannot be decoded'),
);

it('gives back the buffer that a large value has grown', async () => {
  write([Buffer.alloc(2 ** 24)]);
  await eventually(
    'a small buffer',
    () => (borrowEncoded('msgpack', null) as Buffer).buffer.byteLength < 2 ** 20,
  );
});
