/** Reads a region throughout a slow copy, which the seeds rarely meet. */
import { setTimeout as delay } from 'node:timers/promises';
import { beforeAll, describe, expect, it } from 'vitest';
import { ignoring } from '../../model/world.ts';
import { simulateSdk } from '../sdk-test.ts';
import { RegionMesh } from './region-mesh.ts';
import { startSite, waitFor } from './sites.ts';

describe('a region that copies its peer again after a gap', () => {
  const KEYS = Array.from({ length: 16 }, (_, at) => `key${at}`);
  const SHORT_LOG = {
    segmentBytes: 4_096,
    core: { checkpointBytes: 2_000, walRetentionBytes: 1_000, walArchiveBytes: 0, logCacheBytes: 200 },
  };
  /** The distinct values that each read of all keys has returned. */
  const shown: string[] = [];

  beforeAll(() =>
    simulateSdk(
      async (cluster) => {
        const us = await startSite(cluster.world, 'us', { nodes: 1, partitions: 1 });
        const mesh = new RegionMesh([{ name: 'eu', cluster }, us]);
        const [writer, reader] = [cluster.sdk.connect('app'), us.cluster.sdk.connect('app')];
        const write = (value: string): Promise<void> =>
          writer.transaction((tx) => {
            for (const key of KEYS) tx.shared('all').put(key, value);
          });
        const read = async (): Promise<void> => {
          const values = await reader.transaction((tx) =>
            Promise.all(KEYS.map((key) => tx.shared('all').get(key))),
          );
          shown.push([...new Set(values)].join());
        };
        const { services } = mesh.regions[1]!;
        await mesh.catchUp();
        await write('old');
        await mesh.catchUp();
        services.kill();
        await write('new');
        for (const key of KEYS) await writer.put(key, 'x'.repeat(4_000)).then(() => delay(200));
        services.start().slowDown(mesh.regions[0]!, 50);
        await waitFor(cluster.world, 'the copy', () => mesh.hasCopiedSince('us', cluster.world.now));
        await waitFor(cluster.world, 'the new values', async () => {
          await read().catch((error: unknown) => shown.push(ignoring('NOT_READY')(error) ?? 'closed'));
          return shown.at(-1) === 'new';
        });
      },
      { shape: { nodes: 1, partitions: 8 }, overrides: SHORT_LOG },
    ),
  );

  it('shows no part of a transaction', () => {
    expect(shown).toContain('closed');
    expect(shown.filter((values) => values.includes(','))).toEqual([]);
  });
});
