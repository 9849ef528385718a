import { beforeEach, describe, expect, it } from 'vitest';
import type { StoreEntry } from './store-entries.ts';
import { StoreView } from './store-view.ts';

function cluster(revision: number, partitions = 4): StoreEntry {
  return { key: 'cluster', revision, value: { clusterId: 'c', partitions, replicationFactor: 3 } };
}

describe('StoreView', () => {
  let view: StoreView;
  beforeEach(() => {
    view = new StoreView();
    view.load([cluster(3)]);
  });

  it('writes from the confirmed revision and trusts only confirmed writes', () => {
    view.write([cluster(4, 8)]);
    const [effect] = view.takeEffects().cas;
    expect(effect!.changes).toEqual([{ expectedRevision: 3, entry: cluster(4, 8) }]);
    expect(view.cluster()!.partitions).toBe(4);
    expect(view.casResult(effect!.tag, 'ok')).toEqual({ keys: ['cluster'], ours: true });
    expect(view.cluster()!.partitions).toBe(8);
    expect(view.isBusy('cluster')).toBe(false);
  });

  it.each(['conflict', 'unknown'] as const)(
    'reads back after %s; the key stays busy until then',
    (outcome) => {
      view.write([cluster(4, 8)]);
      expect(view.casResult(view.takeEffects().cas[0]!.tag, outcome)).toBeNull();
      const { cas, reads } = view.takeEffects();
      expect(cas).toEqual([]);
      expect(reads).toMatchObject([{ keys: ['cluster'] }]);
      expect(view.isBusy('cluster')).toBe(true);
      expect(view.readResult(reads[0]!.tag, [cluster(9, 16)], 0)).toEqual({ keys: ['cluster'], ours: false });
      expect(view.revisionOf('cluster')).toBe(9);
    },
  );

  it('retries a failed read later, and forgets a record that a read did not find', () => {
    view.read(['cluster']);
    expect(view.readResult(view.takeEffects().reads[0]!.tag, null, 50)).toBeNull();
    view.tick(49);
    expect(view.takeEffects().reads).toEqual([]);
    expect(view.isBusy('cluster')).toBe(true);
    view.tick(50);
    expect(view.readResult(view.takeEffects().reads[0]!.tag, [], 0)).not.toBeNull();
    expect(view.cluster()).toBeNull();
  });

  it('accepts pushed records if they are newer and no request is in flight', () => {
    expect(view.applyWatchEvent(cluster(2, 99))).toBeNull();
    expect(view.applyWatchEvent(cluster(5, 16))).toEqual({ keys: ['cluster'], ours: false });
    view.write([cluster(6)]);
    expect(view.applyWatchEvent(cluster(7, 99))).toBeNull();
    expect(view.cluster()!.partitions).toBe(16);
  });

  it('reads back once a record that was pushed during its own write', () => {
    view.write([cluster(4)]);
    const [write] = view.takeEffects().cas;
    // Its own write, and a later one of another controller. Both are pushed before the answer arrives.
    expect(view.applyWatchEvent(cluster(4))).toBeNull();
    expect(view.applyWatchEvent(cluster(5, 16))).toBeNull();
    expect(view.casResult(write!.tag, 'ok')).toEqual({ keys: ['cluster'], ours: true });
    const { reads } = view.takeEffects();
    expect(reads).toMatchObject([{ keys: ['cluster'] }]);
    expect(view.isBusy('cluster')).toBe(true);
    expect(view.readResult(reads[0]!.tag, [cluster(5, 16)], 0)).toEqual({ keys: ['cluster'], ours: false });
    expect(view.cluster()!.partitions).toBe(16);
    expect([view.takeEffects().reads, view.isBusy('cluster')]).toEqual([[], false]);
  });

  it('rereads a record that changed during a read, and trusts a store that was rolled back', () => {
    view.read(['cluster']);
    expect(view.applyWatchEvent(cluster(5, 16))).toBeNull();
    expect(view.readResult(view.takeEffects().reads[0]!.tag, [cluster(4, 8)], 0)).not.toBeNull();
    const [again] = view.takeEffects().reads;
    expect(view.readResult(again!.tag, [cluster(4, 8)], 0)).not.toBeNull();
    expect(view.takeEffects().reads).toEqual([]);
    expect(view.cluster()!.partitions).toBe(8);
  });

  it('refuses a second request for a key and a revision that does not grow', () => {
    view.write([cluster(4)]);
    expect(() => view.read(['cluster'])).toThrow('one request at a time');
    const other = new StoreView();
    other.load([cluster(3)]);
    expect(() => other.write([cluster(3)])).toThrow('grows');
  });

  it('ignores answers that it is not waiting for', () => {
    expect(view.casResult(77, 'ok')).toBeNull();
    expect(view.readResult(77, [cluster(9)], 0)).toBeNull();
    expect(view.revisionOf('cluster')).toBe(3);
  });
});
