/** A store may revoke the view of a client, a scrub or a snapshot at any time, and the cluster copes with each. */
import { expect, it } from 'vitest';
import { simulate } from './run.ts';
import { onlyFaults } from './shrink.ts';

it('ends read views with VIEW_GONE, and starts scrubs and snapshots again', async () => {
  const faults = { ...onlyFaults(['wipe', 'move']), revokeViews: 5 };
  const options = { leased: false, shape: { nodes: 4 }, faults, faultEveryMs: 150 };
  const lines: string[] = [];
  const print = (line: string): void => {
    if (line.includes('view_revoked')) lines.push(line);
  };
  // The clients of every fourth seed open read views.
  const runs = await Promise.all([4, 8, 12, 16].map((seed) => simulate(seed, { ...options, print })));
  const paths = runs.flatMap(({ counts }) => [...counts.keys()]);
  expect(paths).toContain('view revoked');
  for (const purpose of ['scrub', 'snapshot']) expect(lines.join('\n')).toContain(purpose);
}, 300_000);
