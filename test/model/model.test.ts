/** Runs the model test with fixed seeds, in the test cluster and through real processes. */
import { it } from 'vitest';
import { SEED } from '../support/seed.ts';
import { ROOT } from '../support/user-project.ts';
import { describeFailure, runModel } from './real-run.ts';
import { CLUSTER_KINDS } from './target.ts';

it.each(CLUSTER_KINDS)(
  'finds that all features agree with the model in the cluster "%s"',
  async (cluster) => {
    const options = { seed: SEED + CLUSTER_KINDS.indexOf(cluster), cluster, build: ROOT, actions: 600 };
    const report = await runModel(options);
    if (report.findings.length > 0) throw new Error(describeFailure(options, report));
  },
);
