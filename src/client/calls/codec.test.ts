import { runInNewContext } from 'node:vm';
import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { RingkeepError } from '../../common/errors.ts';
import { CODEC_TAGS, type CodecName, decodeValue, encodeValue } from './codec.ts';

function roundTrip(codec: CodecName, value: unknown): unknown {
  return decodeValue(CODEC_TAGS[codec], encodeValue(codec, value));
}

function codeOf(run: () => unknown): string {
  try {
    run();
  } catch (error) {
    if (error instanceof RingkeepError) return `${error.code} ${error.outcome}`;
  }
  return 'no RingkeepError';
}

const REFUSED = 'INVALID_ARGUMENT not_applied';

describe('codecs', () => {
  it('round-trip JSON values through json and msgpack', async () => {
    await fc.assert(
      fc.property(fc.jsonValue({ stringUnit: 'binary' }), (value) => {
        expect(roundTrip('json', value)).toEqual(value);
        if (!JSON.stringify(value).includes('"__proto__"'))
          expect(roundTrip('msgpack', value)).toEqual(value);
      }),
    );
  });

  it('never let stored bytes replace a prototype', () => {
    const value = JSON.parse('{"__proto__":{"admin":true}}') as unknown;
    expect(roundTrip('json', value)).toEqual(value);
    const stored = Buffer.from('\x81\xa9__proto__\x81\xa5admin\xc3', 'latin1');
    const unpacked = decodeValue(CODEC_TAGS.msgpack, stored) as { admin?: boolean };
    expect(Object.keys(unpacked)).toEqual(['__proto__']);
    expect(Object.getPrototypeOf(unpacked)).toBe(Object.prototype);
    expect(unpacked.admin).toBeUndefined();
  });

  it("never rename the __proto__ of another program's MessagePack through a get and a put", () => {
    const stored = Buffer.from('\x91\x82\xa9__proto__\x01\xa8__proto_\x02', 'latin1');
    const value = decodeValue(CODEC_TAGS.msgpack, stored);
    expect(JSON.stringify(value)).toBe('[{"__proto__":1,"__proto_":2}]');
    expect(codeOf(() => encodeValue('msgpack', value))).toBe(REFUSED);
  });

  it.each(['json', 'msgpack'] as const)('keep every finite number in %s', async (codec) => {
    const edges = [-0, 1e20, 2 ** 53, 2 ** 60, -(2 ** 64), Number.MAX_VALUE, Number.MIN_VALUE];
    expect(roundTrip(codec, edges)).toEqual(edges);
    const numbers = fc.array(fc.double({ noNaN: true, noDefaultInfinity: true }), { size: 'medium' });
    await fc.assert(fc.property(numbers, (value) => void expect(roundTrip(codec, value)).toEqual(value)));
  });

  it.each(['json', 'msgpack'] as const)(
    'read an integer of %s as a bigint only if it is not safe',
    (codec) => {
      const large = [2n ** 53n + 1n, -(2n ** 63n), 2n ** 64n - 1n, 1152921504606847000n];
      expect(roundTrip(codec, [...large, 2n ** 53n - 1n])).toEqual([...large, Number.MAX_SAFE_INTEGER]);
    },
  );

  it.each(['json', 'msgpack'] as const)('refuse properties that %s would drop', (codec) => {
    for (const value of [/b/.exec('abc'), Object.assign(new Array(1), { total: 1 }), { [Symbol('id')]: 1 }])
      expect(codeOf(() => encodeValue(codec, { value }))).toBe(REFUSED);
    const hidden = Object.defineProperty({ a: 1 }, Symbol('cache'), { value: 1 });
    expect(roundTrip(codec, hidden)).toEqual({ a: 1 });
  });

  it('round-trip text and bytes', async () => {
    await fc.assert(
      fc.property(fc.string({ unit: 'binary' }), fc.uint8Array(), (text, bytes) => {
        expect(roundTrip('string', text)).toBe(text);
        expect(roundTrip('bytes', bytes)).toEqual(bytes);
        expect(roundTrip('msgpack', bytes)).toEqual(Buffer.from(bytes));
      }),
    );
  });

  it('keep a leading byte order mark', () => {
    expect(roundTrip('string', '\ufefftext')).toBe('\ufefftext');
  });

  it('round-trip values that only msgpack supports', () => {
    const value = {
      big: 2n ** 60n,
      small: 7,
      when: new Date(1_000),
      deep: [new Uint8Array([1, 2])],
      none: null,
    };
    expect(roundTrip('msgpack', value)).toEqual({ ...value, deep: [Buffer.from([1, 2])] });
  });

  it('share no memory with the value, nor with the next encoded value', () => {
    const bytes = new Uint8Array([1, 2, 3]);
    const encoded = encodeValue('bytes', bytes);
    bytes[0] = 9;
    expect([...encoded]).toEqual([1, 2, 3]);
    const first = encodeValue('msgpack', 'first');
    const before = [...first];
    for (let i = 0; i < 1_000; i += 1) encodeValue('msgpack', `other ${i}`);
    expect([...first]).toEqual(before);
    const decoded = decodeValue(CODEC_TAGS.bytes, encoded) as Uint8Array;
    encoded[0] = 7;
    expect(decoded[0]).toBe(1);
  });

  it('read untagged values as bytes', () => {
    expect(decodeValue(0, new Uint8Array([5]))).toEqual(new Uint8Array([5]));
  });

  it('refuse values that they cannot encode', () => {
    const circular: Record<string, unknown> = {};
    circular.self = circular;
    expect(codeOf(() => encodeValue('json', circular))).toBe(REFUSED);
    expect(codeOf(() => encodeValue('json', () => 1))).toBe(REFUSED);
    expect(codeOf(() => encodeValue('yaml' as CodecName, 5))).toBe(REFUSED);
    expect(codeOf(() => encodeValue('string', 5))).toBe(REFUSED);
    expect(codeOf(() => encodeValue('string', 'a\ud800'))).toBe(REFUSED);
    expect(codeOf(() => encodeValue('bytes', 'text'))).toBe(REFUSED);
    for (const codec of Object.keys(CODEC_TAGS) as CodecName[]) {
      expect(codeOf(() => encodeValue(codec, undefined))).toBe(REFUSED);
    }
  });

  it('refuse values that msgpack would decode differently, and give their path', () => {
    class Account {
      readonly x = 1;
    }
    const sub = new (class Table extends Map {})();
    for (const [value, message] of [
      [() => 1, 'a function cannot be stored (at value)'],
      [{ a: [1, { f() {} }] }, 'a function cannot be stored (at value.a[1].f)'],
      [{ 'x-y': Symbol('s') }, 'a symbol cannot be stored (at value["x-y"])'],
      [['ok', 'a\ud800'], 'text with a lone surrogate cannot be stored (at value[1])'],
      [{ b: { '\udc00': 1 } }, 'a name with a lone surrogate cannot be stored (at value.b["\\udc00"])'],
      [{ tags: new Set([1]) }, 'an object of class Set cannot be stored (at value.tags)'],
      [new Map([['a', 1]]), 'an object of class Map cannot be stored (at value)'],
      [sub, 'an object of class Table cannot be stored (at value)'],
      [{ re: /a/ }, 'an object of class RegExp cannot be stored (at value.re)'],
      [new TypeError('x'), 'an object of class TypeError cannot be stored (at value)'],
      [[new Account()], 'an object of class Account cannot be stored (at value[0])'],
      [new Float64Array([1]), 'an object of class Float64Array cannot be stored (at value)'],
      [new Uint8ClampedArray(1), 'an object of class Uint8ClampedArray cannot be stored (at value)'],
      [new ArrayBuffer(1), 'an object of class ArrayBuffer cannot be stored (at value)'],
      [new URL('http://a/'), 'an object of class URL cannot be stored (at value)'],
    ] as const) {
      expect(() => encodeValue('msgpack', value), message).toThrow(
        `INVALID_ARGUMENT: codec msgpack: ${message}`,
      );
      expect(codeOf(() => encodeValue('msgpack', value))).toBe(REFUSED);
    }
    const circular: Record<string, unknown> = {};
    circular.self = [circular];
    expect(codeOf(() => encodeValue('msgpack', circular))).toBe(REFUSED);
  });

  it('round-trip plain objects from any realm through msgpack', () => {
    const foreign = runInNewContext('({ a: [1, { b: "c" }], n: null })') as unknown;
    expect(roundTrip('msgpack', foreign)).toEqual({ a: [1, { b: 'c' }], n: null });
    const bare = Object.assign(Object.create(null) as object, { a: 1, constructor: 'x', toString: 'y' });
    expect(roundTrip('msgpack', bare)).toEqual({ a: 1, constructor: 'x', toString: 'y' });
    expect(roundTrip('msgpack', { constructor: 'x', toJSON: 1 })).toEqual({ constructor: 'x', toJSON: 1 });
    expect(roundTrip('msgpack', [{ constructor: null }])).toEqual([{ constructor: null }]);
    const kept = roundTrip('msgpack', { none: undefined, list: [undefined, '\u{1f600}'] });
    expect(kept).toStrictEqual({ none: undefined, list: [undefined, '\u{1f600}'] });
  });

  it('refuse bytes that do not match their tag, and tags of a later version', () => {
    expect(codeOf(() => decodeValue(CODEC_TAGS.json, Buffer.from('{')))).toBe(REFUSED);
    expect(codeOf(() => decodeValue(CODEC_TAGS.string, new Uint8Array([0xff])))).toBe(REFUSED);
    expect(codeOf(() => decodeValue(CODEC_TAGS.msgpack, new Uint8Array([0x92, 0x01])))).toBe(REFUSED);
    expect(codeOf(() => decodeValue(200, new Uint8Array([1])))).toBe(REFUSED);
  });
});
