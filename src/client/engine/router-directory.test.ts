import { describe, expect, it } from 'vitest';
import { routerRecord } from '../../../test/support/doubles/client-network.ts';
import { DIAL_TIMES, RouterDirectory, sortByPreference } from './router-directory.ts';

const CLIENTS = Array.from({ length: 3_000 }, (_, n) => Buffer.from(`${n}`.padStart(16, '0')));
const ROUTERS = [routerRecord('r1', 'a'), routerRecord('r2', 'a'), routerRecord('r3', 'b')];

function favourites(routers: typeof ROUTERS, zone: string): string[] {
  return CLIENTS.map((client) => sortByPreference(routers, client, zone)[0]!.id);
}

function shares(ids: readonly string[]): number[] {
  return ROUTERS.map(({ id }) => Math.round((10 * ids.filter((one) => one === id).length) / ids.length) / 10);
}

describe('the preferred router', () => {
  it('is chosen evenly among all routers, or among those in the client’s zone if there are any', () => {
    expect(shares(favourites(ROUTERS, ''))).toEqual([0.3, 0.3, 0.3]);
    expect(shares(favourites(ROUTERS, 'a'))).toEqual([0.5, 0.5, 0]);
    expect(favourites(ROUTERS, 'elsewhere')).toEqual(favourites(ROUTERS, ''));
  });

  it('changes only for the clients of a router that leaves', () => {
    const before = favourites(ROUTERS, '');
    const after = favourites(ROUTERS.slice(0, 2).reverse(), '');
    expect(new Set(before.filter((id, client) => id !== after[client]))).toEqual(new Set(['r3']));
  });
});

describe('RouterDirectory', () => {
  /** All that it would dial, if none answers. */
  function dialed(directory: RouterDirectory): string[] {
    const dials: { address: string; since: number }[] = [];
    for (let now = 0; ; now += DIAL_TIMES.headStartMs) {
      const address = directory.nextAddress(now, dials);
      if (address === null) return dials.map((dial) => dial.address);
      dials.push({ address, since: now });
    }
  }

  it('lists the given addresses first and permanently, then those that have worked, and drops those no longer announced', () => {
    const directory = new RouterDirectory(['x:1', 'y:1'], 1, CLIENTS[0]!, 'b');
    directory.update([...ROUTERS, { ...routerRecord('r4'), clientAddress: '' }], 'y:1');
    directory.recordWelcome('r1.test:1');
    expect(dialed(directory)).toEqual(['r1.test:1', 'y:1', 'x:1', 'r3.test:1', 'r2.test:1']);
    directory.update([ROUTERS[1]!], 'y:1');
    expect(dialed(directory)).toEqual(['y:1', 'x:1', 'r2.test:1']);
  });

  it('keeps the address of a router that omits itself from its list', () => {
    const directory = new RouterDirectory(['x:1'], 0, CLIENTS[0]!, '');
    directory.update(ROUTERS, 'x:1');
    directory.update(ROUTERS.slice(1), 'r1.test:1');
    expect(dialed(directory)).toContain('r1.test:1');
  });

  it('lets a given address wait for another given one, and never for a discovered one', () => {
    const directory = new RouterDirectory(['x:1', 'y:1'], 0, CLIENTS[0]!, '');
    directory.update(ROUTERS, 'x:1');
    expect(directory.nextAddress(1, [{ address: 'r1.test:1', since: 0 }])).toBe('x:1');
    expect(directory.nextAddress(1, [{ address: 'x:1', since: 0 }])).toBeNull();
  });
});
