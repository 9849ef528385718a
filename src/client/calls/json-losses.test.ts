import { runInNewContext } from 'node:vm';
import { expect, it } from 'vitest';
import { encodeValue } from './codec.ts';

const write = (value: unknown): string => encodeValue('json', value).toString();

class Balance {
  readonly #cents = 1;

  get cents(): number {
    return this.#cents;
  }
}

it.each<[string, unknown]>([
  ['an object of class Map', new Map([['tea', 2]])],
  ['an object of class Set', new Set()],
  ['an object of class Set', runInNewContext('new Set([1])')],
  ['an object of class WeakMap', new WeakMap()],
  ['an object of class Promise', Promise.resolve(2)],
  ['an object of class TypeError', Object.assign(new TypeError('declined'), { code: 5 })],
  ['an object of class RegExp', /a/],
  ['an object of class Uint8Array', Uint8Array.of(1)],
  ['an object of class Float32Array', Float32Array.of(1)],
  ['an object of class ArrayBuffer', new ArrayBuffer(1)],
  ['an object of class URLSearchParams', new URLSearchParams('a=1')],
  ['an object of class Map', { toJSON: () => new Map([[1, 2]]) }],
  ['an object that has only getters and no toJSON', new (class extends Balance {})()],
  ['NaN or Infinity', Number.NaN],
  ['NaN or Infinity', Object(Number.NEGATIVE_INFINITY)],
  ['an invalid Date', new Date(Number.NaN)],
  ['a function', () => 1],
  ['a symbol', Symbol('a')],
])('refuses %s wherever it stands', (description, part) => {
  expect(() => write(part)).toThrow(`${description} cannot be stored (at value);`);
  expect(() => write({ list: [1, { part }] })).toThrow(
    `${description} cannot be stored (at value.list[1].part);`,
  );
  expect(() => write({ id: 2n ** 60n, part })).toThrow(`${description} cannot be stored`);
});

it('refuses what would become null in an array', () => {
  for (const array of [[undefined], new Array(1), [{ toJSON() {} }], [2n ** 60n, undefined]])
    expect(() => write(array)).toThrow('undefined in an array cannot be stored');
});

it("follows JSON's own rules, also beside a bigint", () => {
  class Account {
    readonly #secret = new Map();
    readonly name = 'ada';

    get size(): number {
      return this.#secret.size;
    }
  }
  const value = {
    at: new Date(5),
    none: undefined,
    account: new Account(),
    cache: Object.assign(new Map([[1, 2]]), { toJSON: (name: string) => name }),
    inherited: Object.create({ method() {} }),
    others: [new URL('http://a/'), Buffer.of(1), Object('text'), 'a\ud800', {}],
  };
  expect(write(value)).toBe(JSON.stringify(value));
  expect(write([1n, value])).toBe(JSON.stringify([1, value]));
});
