import { expect, it } from 'vitest';
import { formatLocation, initialLocation, parseLocation } from './topology-location.ts';

const [E1, E2, R] = ['etcd://a:1,b:1', 'etcds://a:1/other', 'ringkeep://r:1'];

it.each([
  { at: E1, before: '', now: undefined, starts: E1 },
  { at: E1, before: '', now: 'embedded', starts: E1 },
  { at: E2, before: E1, now: E1, starts: E2 },
  { at: E1, before: R, now: R, starts: E1 },
  { at: E1, before: '', now: 'etcd://c:1', starts: 'etcd://c:1' },
  { at: R, before: E1, now: E1, starts: R },
  { at: R, before: R, now: E1, starts: E1 },
  { at: 'embedded', before: E1, now: R, starts: 'embedded' },
])(
  'moved to $at under "$before" and started with $now, a router goes to $starts',
  ({ at, before, now, starts }) => {
    const pointer = { at: parseLocation(at), storeId: 'store', option: before };
    expect(formatLocation(initialLocation(now === undefined ? now : parseLocation(now), pointer))).toBe(
      starts,
    );
  },
);
