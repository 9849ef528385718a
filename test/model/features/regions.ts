/**
 * Makes the cluster one of two regions, with the real services, and writes shared keyspaces in both. A primary cannot be a region,
 * so this takes the seeds without a standby.
 */
import type { RingkeepClient } from '../../../src/client/index.ts';
import type { TestCluster } from '../../../src/testing/index.ts';
import { type Stop, startService } from '../service.ts';
import { SharedData } from '../shared-data.ts';
import { type Feature, type RealWorld, TIMEOUT_MS } from '../world.ts';

export function regions(world: RealWorld): Feature {
  const { build, cluster } = world;
  if (world.hasStandby) return {};
  let other: TestCluster | undefined;
  let remote: RingkeepClient;
  let stops: Stop[] = [];
  const data = new SharedData(world, [
    { name: 'eu', clientOf: ({ db }) => db },
    { name: 'us', clientOf: () => remote },
  ]);

  return {
    async start(actor) {
      other = await build.testing.startCluster({ nodes: 1, partitions: actor.between(1, 4) });
      remote = other.connect({ requestTimeoutMs: TIMEOUT_MS });
      const serve = (name: string, url: string, peer: string): Promise<Stop> =>
        startService(
          world,
          [
            'region',
            'run',
            '--name',
            name,
            '--url',
            url,
            '--peer',
            peer,
            '--clean-every',
            '1s',
            '--allow-unencrypted',
          ],
          // The word alone is also in the cleaner's "is not following".
          '"state":"following"',
        );
      stops = await Promise.all([
        serve('eu', cluster.url, `us=${other.url}`),
        serve('us', other.url, `eu=${cluster.url}`),
      ]);
    },
    actions: data.actions,
    inspect: (copy) => data.inspect(copy),
    async finish(actor) {
      // The failure of the start is among the findings.
      if (stops.length === 0) return;
      await data.checkConverged(actor);
      await Promise.all(stops.map((stop) => stop()));
      await other?.close();
    },
    close: async () => other?.close(),
  };
}
