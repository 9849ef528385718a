import { expect, it } from 'vitest';
import { putRequest } from '../../../test/support/fixtures/wire.ts';
import type { Request } from './messages.ts';
import { requestMemoryBytes } from './sizes.ts';

const NAMES: Record<string, (name: string) => object> = {
  keyspace: (keyspace) => ({ keyspace }),
  'client id': (name) => ({ clientId: Buffer.from(name) }),
  'trace parent': (traceParent) => ({ traceParent }),
  view: (view) => ({ scan: { cursor: Buffer.alloc(0), view } }),
};

it.each(Object.entries(NAMES))('counts a %s as held only if it is longer than any valid one', (_, named) => {
  const held = (length: number): number =>
    requestMemoryBytes({ ...putRequest(1), keyspace: '', ...named('x'.repeat(length)) } as Request);
  expect(held(100)).toBe(held(0));
  expect(held(100_000)).toBe(held(0) + 100_000);
});
