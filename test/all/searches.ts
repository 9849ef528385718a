/** The searches of `npm run test:search`. Each pair of numbers is for an ordinary turn, and for the full size. */
import { basename } from 'node:path';
import { MUTANT_BATCHES } from '../mutants/batches.ts';
import type { Needs } from '../support/programs.ts';
import { ETCD, FAULTS, filesOf, SUITES, type Suite } from './suites.ts';
import type { Part, Search } from './turns.ts';

/** Returns a command. `size` picks a number by the scale, and `seeds` returns a range of that many. */
type Template = (turn: {
  readonly seed: number;
  size(small: number, full: number): number;
  seeds(small: number, full: number): string;
}) => string;

function part(name: string, [small, full]: [number, number], template: Template, needs: Needs = {}): Part {
  const command: Part['command'] = (seed, scale) => {
    const size = (few: number, many: number): number => (scale === 'full' ? many : few);
    return template({ seed, size, seeds: (few, many) => `${seed}..${seed + size(few, many) - 1}` });
  };
  return { ...needs, name, minutes: { small, full }, command };
}

/** Returns a search with one part. `options` returns the options that a turn gives to the program. */
function single(
  name: string,
  minutes: [number, number],
  program: string,
  options?: Template,
  needs: Needs = {},
): Search {
  const template: Template = (turn) =>
    options ? `npm run --silent test:search -- ${name} ${options(turn)}` : program;
  return { name, program, parts: [part('', minutes, template, needs)] };
}

function numbered(count: number, make: (number: string) => Part): Part[] {
  return Array.from({ length: count }, (_, at) => make(`${at + 1}`));
}

const vitest = (args: string): string => `npx vitest run ${args}`;
const FROM_SOURCE = 'node --conditions=ringkeep-source';
const SIMULATOR = `${FROM_SOURCE} test/sim/main.ts`;
const PROPERTIES = `RINGKEEP_SCALE=small ${vitest('--project unit --project timers --project slow')}`;

const PROPERTY_SHARDS = 6;
/** These suites draw their load and their faults from the seed. */
const SOAKS = SUITES.filter(({ name }) => ['backup', 'regions', 'growth', 'soak'].includes(name));
/** The other suites with sizes, the shortest first. `chaos` has searches of its own. */
const SIZED = SUITES.filter(
  (suite) => suite.fullMinutes && !SOAKS.includes(suite) && suite.name !== 'chaos',
).sort((one, other) => one.fullMinutes! - other.fullMinutes!);

function soakOf(suite: Suite): Part {
  return part(
    suite.name,
    [suite.minutes, suite.fullMinutes!],
    () => vitest(`--project ${suite.name}`),
    suite,
  );
}

function fullSizeOf(suite: Suite): Part {
  const command = `RINGKEEP_SCALE=full npm run --silent test:system -- ${suite.name}`;
  return part(suite.name, [suite.fullMinutes!, suite.fullMinutes!], () => command, suite);
}

function chaosTestOf(file: string): Part {
  const minutes: [number, number] = [3, /drivers|consumers/.test(file) ? 30 : 10];
  return part(basename(file, '.test.ts'), minutes, () => vitest(file), {
    packages: [...ETCD, ...FAULTS, 'procps'],
  });
}

function steadyLoadOf(name: string, flag: string): Part {
  // A report in bench/results would count as a change of the sources.
  const output = `--output .test-results/search/steady-${name}.json`;
  return part(
    name,
    [2.5, 31],
    ({ size }) => `npm run --silent test:search -- steady ${output} --minutes ${size(2, 30)}${flag}`,
  );
}

export const SEARCHES: readonly Search[] = [
  single('simulation', [1, 40], SIMULATOR, ({ seeds }) => `--no-shrink --seeds ${seeds(16, 600)}`),
  single(
    'fuzzer',
    [0.5, 10],
    `${FROM_SOURCE} test/fuzz/main.ts`,
    ({ seed, size }) => `--seed ${seed} --seconds ${size(20, 600)}`,
  ),
  single(
    'store',
    [1, 30],
    `${FROM_SOURCE} test/store/main.ts`,
    ({ seeds, size }) => `--seeds ${seeds(4, 50)} --megabytes ${size(40, 150)}`,
  ),
  single(
    'memory',
    [2, 60],
    `${FROM_SOURCE} test/memory/main.ts`,
    ({ seeds, size }) => `--seeds ${seeds(2, 25)} --seconds ${size(45, 120)}`,
  ),
  single(
    'model',
    [2, 40],
    `${FROM_SOURCE} test/model/main.ts`,
    ({ seeds, size }) => `--seeds ${seeds(1, 10)} --actions ${size(600, 3_000)}`,
  ),
  single(
    'damage',
    [1, 6],
    `${FROM_SOURCE} --max-semi-space-size=64 test/damage/main.ts`,
    ({ seeds }) => `--at-rest ${seeds(4, 24)} --running ${seeds(2, 6)} --alone ${seeds(2, 12)}`,
  ),
  single('backup-damage', [1, 15], vitest('test/cluster/backup-engine/damage.test.ts')),
  single('recoveries', [1, 20], vitest('test/sim/recovery.test.ts test/sim/splits.test.ts')),
  single('operator', [1, 25], `${SIMULATOR} --operator`, ({ seeds }) => `--seeds ${seeds(40, 1_000)}`),
  single('sick-nodes', [1.5, 60], vitest('test/sim/sickness/')),
  single(
    'chaos',
    [2, 12],
    'node bin/ringkeep.js chaos',
    ({ seed, size }) => `--seed ${seed} --seconds ${size(60, 600)} --slack 10`,
    { packages: FAULTS },
  ),
  {
    name: 'steady',
    program: 'node dist/bench/studies/steady/main.js',
    parts: [steadyLoadOf('alone', ''), steadyLoadOf('busy', ' --busy')],
  },
  {
    name: 'chaos-faults',
    program: vitest('--project chaos'),
    parts: filesOf('chaos')
      .filter((file) => !file.includes('mutants'))
      .map(chaosTestOf),
  },
  single('chaos-mutants', [1, 12], vitest('test/chaos/mutants.test.ts')),
  {
    name: 'soaks',
    program: vitest(SOAKS.map(({ name }) => `--project ${name}`).join(' ')),
    parts: SOAKS.map(soakOf),
  },
  {
    name: 'properties',
    program: PROPERTIES,
    parts: numbered(PROPERTY_SHARDS, (shard) =>
      // Other searches run these tests at full size.
      part(shard, [2, 2], () => `${PROPERTIES} --shard ${shard}/${PROPERTY_SHARDS}`),
    ),
  },
  single('gateway', [1.5, 10], vitest('test/gateway/openapi.test.ts')),
  single('transactions', [0.5, 1], vitest('test/cluster/transactions.test.ts')),
  single('exhaustive', [8, 8], vitest('--project exhaustive')),
  {
    name: 'mutants',
    program: vitest('--project mutants'),
    isFixed: true,
    parts: numbered(MUTANT_BATCHES, (batch) =>
      part(batch, [2, 2], () => vitest(`--project mutants -t 'batch ${batch}:'`), { packages: ETCD }),
    ),
  },
  // The simulator fails for a missed rare path only if its range of seeds begins at 1.
  {
    ...single('coverage', [30, 30], `${SIMULATOR} --no-shrink --seeds 1..600`),
    isFixed: true,
  },
  { ...single('many-clients', [15, 15], vitest('--project many-clients')), isFixed: true },
  { name: 'full-size', parts: SIZED.map(fullSizeOf), isFixed: true },
];
