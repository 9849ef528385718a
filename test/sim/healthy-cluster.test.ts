import { setTimeout as delay } from 'node:timers/promises';
import { expect, it } from 'vitest';
import { startFurtherCluster } from './healthy-cluster.ts';
import { simulateSdk } from './sdk-test.ts';

it('runs a further cluster with its own id and data, until it is stopped', () =>
  simulateSdk(async (first) => {
    const further = await startFurtherCluster(first.world, 'us', { shape: { nodes: 1 } });
    const [eu, us] = [first.sdk.connect('app'), further.sdk.connect('app')];
    await eu.put('key', 'eu');
    await us.put('key', 'us', { ttlMs: 1_000 });
    expect([await eu.get('key'), await us.get('key')]).toEqual(['eu', 'us']);
    expect(us.context.cluster.clusterId).not.toBe(eu.context.cluster.clusterId);
    expect(() => further.world.check(false, () => 'broken')).toThrow('[us] broken');

    further.stop();
    const lengths = further.ghosts.map(({ length }) => length);
    await delay(5_000);
    expect(
      further.ghosts.map(({ length }) => length),
      'the logs, without an expiry',
    ).toEqual(lengths);
    expect(await eu.get('key')).toBe('eu');
  }));
