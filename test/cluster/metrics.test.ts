/** The metrics that docs/OPERATING.md lists, beside those that a router and a node serve. */
import { readFileSync } from 'node:fs';
import { expect, it } from 'vitest';
import { startCluster } from '../../src/testing/index.ts';

it('metrics have the labels that are documented', async () => {
  const page = readFileSync(new URL('../../docs/OPERATING.md', import.meta.url), 'utf8');
  await using cluster = await startCluster({ nodes: 1, metrics: true });
  await cluster.connect().put('a', 1);
  const served = new Set<string>();
  for (const { httpAddress } of [cluster, ...cluster.nodes]) {
    const text = await (await fetch(`http://${httpAddress}/metrics`)).text();
    for (const [, name, pairs] of text.matchAll(/^ringkeep_(?:router|node)_(\w+)\{(.*)\}/gm)) {
      const labels = pairs!.match(/\w+(?==")/g)!.filter((label) => label !== 'process' && label !== 'node');
      served.add(labels.length === 0 ? name! : `${name}{${labels}}`);
    }
  }
  expect(served).toContain('node_alive{target}');
  expect([...served].filter((series) => !page.includes(`\`${series}\``))).toEqual([]);
});
