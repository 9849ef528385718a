/** The embedded store on a disk that hangs. test/contract/ has what it shares with the other stores. */
import { afterEach, expect, it, vi } from 'vitest';
import { cas, cluster } from '../../../test/contract/topology-store-contract.ts';
import { WRITE_STALL_WARNING_MS } from '../../common/limits.ts';
import { EmbeddedTopologyStore } from './embedded-topology-store.ts';

afterEach(() => vi.useRealTimers());

it('reports a write that the disk does not finish, until it does', async () => {
  vi.useFakeTimers({ toFake: ['performance'] });
  let finishWrite: (() => void) | undefined;
  const disk = {
    write: () => new Promise<void>((resolve) => (finishWrite = resolve)),
    close: async () => {},
  };
  const state = { storeId: 'store', revision: 0, entries: new Map() };
  const store = new EmbeddedTopologyStore(disk, { state, hashes: new Map() }, {});
  const written = cas(store, cluster);
  await vi.waitUntil(() => finishWrite !== undefined);
  expect(store.stall).toBeNull();
  vi.advanceTimersByTime(WRITE_STALL_WARNING_MS);
  expect(store.stall?.message).toContain('a write has waited 5 seconds for the disk');
  finishWrite!();
  await written;
  expect(store.stall).toBeNull();
});
