/**
 * `npm run test:all -- [SUITE...] [--list]`: runs the long suites, and records each result for the commit. Without names it
 * runs those that have not passed yet. RINGKEEP_SEED replaces the fresh seed. Exits with 1 if a suite fails or cannot run,
 * and with 2 after a wrong command line.
 */
import { spawnSync } from 'node:child_process';
import { existsSync } from 'node:fs';
import { delimiter, join, relative } from 'node:path';
import { parseArgs } from 'node:util';
import { formatTable } from '../../src/common/text-table.ts';
import { stateOf, TestRecord } from './record.ts';
import { obstacleOf, SUITES, type Suite } from './suites.ts';

const ROOT = join(import.meta.dirname, '../..');
const MACHINE = {
  isRoot: process.getuid?.() === 0,
  has: (program: string): boolean =>
    (process.env.PATH ?? '').split(delimiter).some((folder) => existsSync(join(folder, program))),
};

function usage(text: string): never {
  console.error(`test:all: ${text}`);
  process.exit(2);
}

function parseCommandLine() {
  try {
    return parseArgs({ options: { list: { type: 'boolean' } }, allowPositionals: true });
  } catch (error) {
    return usage((error as Error).message);
  }
}

const { values, positionals } = parseCommandLine();
const names = SUITES.map(({ name }) => name);
for (const name of positionals)
  if (!names.includes(name)) usage(`there is no suite ${name}; the suites are ${names.join(', ')}`);
const state = stateOf(ROOT);
const record = new TestRecord(ROOT, state);
const seed = Number(process.env.RINGKEEP_SEED ?? record.seed);
if (!Number.isSafeInteger(seed) || seed < 1) usage('RINGKEEP_SEED must be a positive integer');

function run(suite: Suite): void {
  const start = performance.now();
  const obstacle = obstacleOf(suite, MACHINE);
  const command = suite.command(seed);
  console.log(`=== ${suite.name}: ${obstacle ?? `RINGKEEP_SEED=${seed} ${command}`}`);
  const env = { ...process.env, RINGKEEP_SEED: `${seed}` };
  const passed =
    obstacle === null && spawnSync(command, { cwd: ROOT, env, shell: true, stdio: 'inherit' }).status === 0;
  if (stateOf(ROOT) !== state) {
    console.error(
      `test:all: the sources changed while ${suite.name} ran, so its result is not recorded. Run it again`,
    );
    process.exit(1);
  }
  record.set(suite.name, { passed, seed, seconds: Math.round((performance.now() - start) / 1_000) });
}

function rowOf(suite: Suite): string[] {
  const result = record.get(suite.name);
  const note = result?.passed === true ? '' : (obstacleOf(suite, MACHINE) ?? '');
  if (result === undefined) return [suite.name, 'not run', '', '', note];
  return [suite.name, result.passed ? 'passed' : 'FAILED', `${result.seconds}`, `${result.seed}`, note];
}

const hasPassed = ({ name }: Suite): boolean => record.get(name)?.passed === true;
const chosen = SUITES.filter((suite) =>
  positionals.length > 0 ? positionals.includes(suite.name) : !hasPassed(suite),
);
if (values.list !== true) for (const suite of chosen) run(suite);
console.log(formatTable([['SUITE', 'RESULT', 'SECONDS', 'SEED', ''], ...SUITES.map(rowOf)]));
const passed = SUITES.filter(hasPassed).length;
console.log(
  `${passed} of ${SUITES.length} suites have passed for ${state}; see ${relative(ROOT, record.path)}`,
);
process.exitCode = values.list === true || chosen.every(hasPassed) ? 0 : 1;
