/** Lookups of host names while name servers answer, fail or stay silent. */
import type { LookupAddress } from 'node:dns';
import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import { HostLookup, LOOKUP_WAIT_MS } from './host-lookup.ts';

const OLD = [{ address: '192.0.2.1', family: 4 }];
const NEW = [{ address: '192.0.2.2', family: 4 }];

let queries: { resolve(addresses: LookupAddress[]): void; reject(error: Error): void }[];
let lookup: HostLookup;

beforeEach(async () => {
  vi.useFakeTimers();
  queries = [];
  lookup = new HostLookup(() => new Promise((resolve, reject) => queries.push({ resolve, reject })));
  const first = lookup.resolve('n1');
  queries.pop()!.resolve(OLD);
  await first;
});
afterEach(() => vi.useRealTimers());

function failWith(code: string): void {
  queries.pop()!.reject(Object.assign(new Error(code), { code }));
}

it('prefers a current answer to the previous one', async () => {
  const result = lookup.resolve('n1');
  queries.pop()!.resolve(NEW);
  expect(await result).toEqual(NEW);
});

it('runs one lookup of a name however often it is requested', async () => {
  const results = Array.from({ length: 20 }, () => lookup.resolve('n2'));
  await vi.advanceTimersByTimeAsync(60_000);
  expect(queries).toHaveLength(1);
  queries[0]!.resolve(NEW);
  expect(await Promise.all(results)).toEqual(results.map(() => NEW));
});

it('uses the previous addresses during a slow lookup, and keeps its late result', async () => {
  for (const expected of [OLD, NEW]) {
    const result = lookup.resolve('n1');
    await vi.advanceTimersByTimeAsync(LOOKUP_WAIT_MS);
    expect(await result).toEqual(expected);
    queries.pop()!.resolve(NEW);
    await vi.advanceTimersByTimeAsync(0);
  }
});

it('uses the previous addresses if no name server answers, and forgets a name that is gone', async () => {
  const unanswered = lookup.resolve('n1');
  failWith('EAI_AGAIN');
  expect(await unanswered).toEqual(OLD);
  for (const code of ['ENOTFOUND', 'EAI_AGAIN']) {
    const result = lookup.resolve('n1');
    failWith(code);
    await expect(result).rejects.toMatchObject({ code });
  }
});
