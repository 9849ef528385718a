/** Tests the model test: its general checks must find the known faults of 0.2.0 in which two features meet. */
import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { RELEASES } from '../support/releases.ts';
import { SEED } from '../support/seed.ts';
import { INSTALL_MS, makeProject } from '../support/user-project.ts';
import { RUN_MS_MAX, runModel } from './real-run.ts';

/** Each fault, and the finding that it causes. */
const FAULTS: Readonly<Record<string, RegExp>> = {
  'a snapshot skips entries': /^wrong feed: (watch|consumer group) with a snapshot skipped /,
  'a collection drops a write with a used idempotency key': /^lost write: collection /,
  'an export repeats the messages of a live queue': /^repeated message: export has /,
  'a transaction leaves expiry rows': /^leaked rows: /,
};
/** Two of the faults are races, which a run can miss. */
const SEEDS_MAX = 20;

it('finds the faults of 0.2.0', { timeout: INSTALL_MS + SEEDS_MAX * RUN_MS_MAX }, async () => {
  const project = await makeProject(RELEASES.find(({ version }) => version === '0.2.0')!.packed);
  onTestFinished(() => rmSync(project, { recursive: true, force: true }));
  const build = join(project, 'node_modules/ringkeep');
  let missed = Object.keys(FAULTS);
  for (let seed = SEED; seed < SEED + SEEDS_MAX && missed.length > 0; seed++) {
    const { findings } = await runModel({ seed, cluster: 'testing', build, actions: 600 });
    missed = missed.filter(
      (fault) => !findings.some(({ kind, text }) => FAULTS[fault]!.test(`${kind}: ${text}`)),
    );
  }
  expect(missed).toEqual([]);
});
