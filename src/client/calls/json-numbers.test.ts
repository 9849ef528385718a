import * as fc from 'fast-check';
import { expect, it, onTestFinished } from 'vitest';
import { CODEC_TAGS, decodeRounded, decodeValue, encodeValue } from './codec.ts';

const read = (text: string): unknown => decodeValue(CODEC_TAGS.json, Buffer.from(text));
const write = (value: unknown): string => encodeValue('json', value).toString();
const VECTOR = Array.from({ length: 40 }, (_, at) => Math.sqrt(at + 0.5)).join();

it.each([
  '9007199254740993',
  '1152921504606847000',
  '-123456789012345678901234567890',
  '3.14159265358979323846',
  '99999999999999.99',
  '9007199254740993.0',
  '1e400',
  '-1E+400',
  '1e-400',
  '1.2345e-323',
])('writes %s back as it was stored, wherever it stands', (number) => {
  for (const text of [number, `{"__proto__":[${number}],"a":"x,${number}"}`, `[${VECTOR},${number}]`])
    expect(write(read(text))).toBe(text);
  expect(write(read(`{\n"a" :\t${number}\n}`))).toBe(`{"a":${number}}`);
});

it.each([
  ['9007199254740991', 2 ** 53 - 1],
  ['1.500000000000000000000', 1.5],
  ['0.000000000000000000001', 1e-21],
  ['0.10000000000000001', 0.1],
  ['1E+300', 1e300],
  ['0e999', 0],
  ['"1234567890123456789"', '1234567890123456789'],
])('reads %s as an ordinary value', (text, value) => {
  expect(read(`[${text}]`)).toEqual([value]);
});

it('keeps bigints of any size', async () => {
  await fc.assert(
    fc.property(fc.bigInt({ min: 2n ** 53n }), (id) => {
      expect(read(write({ id, negative: [-id] }))).toEqual({ id, negative: [-id] });
    }),
  );
});

it('does not let a toJSON of all bigints turn a stored integer into a string', () => {
  Object.defineProperty(BigInt.prototype, 'toJSON', { value: () => 'text', configurable: true });
  onTestFinished(() => void Reflect.deleteProperty(BigInt.prototype, 'toJSON'));
  expect(write(read('[9007199254740993]'))).toBe('[9007199254740993]');
});

it('lets neither arithmetic nor msgpack round a number that no double holds', () => {
  const number = read('1e400') as number;
  expect(() => number + 1).toThrow(TypeError);
  expect(() => encodeValue('msgpack', { number })).toThrow('a number that only JSON can hold');
});

it('rounds numbers for indexes', () => {
  expect(decodeRounded(CODEC_TAGS.json, Buffer.from('[9007199254740993]'))).toEqual([2 ** 53]);
});
