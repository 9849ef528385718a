import { readFileSync } from 'node:fs';
import { availableParallelism, tmpdir } from 'node:os';
import { join } from 'node:path';
import { defineConfig } from 'vitest/config';
import { filesOf, PACKAGE_TESTS, PROXIED_TESTS, SUITES } from './test/all/suites.ts';
import { FROM_SOURCE } from './test/support/from-source.ts';

// No test sees the contexts of whoever runs it.
process.env.RINGKEEP_CONFIG = join(tmpdir(), `ringkeep-tests-${process.pid}`, 'config.json');
// Node.js parses this file at every start, which can triple the time of a short command. Only installs need it.
process.env.RINGKEEP_TEST_CA_CERTS ??= process.env.NODE_EXTRA_CA_CERTS ?? '';
delete process.env.NODE_EXTRA_CA_CERTS;

const WITHOUT_PROCESSES = [
  '{src,lab,bench,console,scripts}/**/*.test.ts',
  'test/{all,support,sim,contract,store,fuzz,deploy,types}/**/*.test.ts',
  'test/model/{check,restores}.test.ts',
  'test/mutants/list.test.ts',
];
/** Of these, the ones that try every bit, step or seed. */
const EXHAUSTIVE = [
  'src/node/wal/damage.test.ts',
  'src/router/controller/replicas/{move-plan,move-steps}.test.ts',
  'test/contract/store-damage.test.ts',
  'test/sim/{sim,rot,copy-turns,election,slow-splits}.test.ts',
];
/** Of the others, the ones that take more than about three seconds. `npm run test:integration` runs them. */
const SLOW = [
  'test/all/{commands,machine-lock,membership,progress,system}.test.ts',
  'src/backup/{prune,memory,files/change-sorter}.test.ts',
  'src/cli/{usage-errors,input-limits,backup/changes}.test.ts',
  'src/client/{watches/watch,scans/scan}.test.ts',
  'src/node/core/memory.test.ts',
  'src/node/core/replication/{expiry,session-archiver}.test.ts',
  'src/node/{wal/crash,wal/rewrites,shell/reopening}.test.ts',
  'src/router/controller/{many-partitions,random-walk,leaders/leader-zone,replicas/hosts,replicas/placement-rule}.test.ts',
  'src/router/{controller/splits/split-steps,shell/cluster-scrubs}.test.ts',
  'src/wire/codecs/{compiled-codecs,well-formed}.test.ts',
  'lab/check/{search,minimize,transactions/brute-force,transactions/check}.test.ts',
  'test/contract/level-store.test.ts',
  'test/deploy/{render,render-again,compose-secure,encryption,link}.test.ts',
  'test/fuzz/fuzz.test.ts',
  'test/mutants/list.test.ts',
  'test/sim/{contention,archive-retention,moves-under-writes,recovery,revoked-views,sizes,splits,transactions}.test.ts',
  'test/sim/{applications,links,sdk,sickness}/*.test.ts',
  'test/store/{bad-conditions,large-indexes,many-files,model,purge,reclaimer,value-log,value-log-damage,version-order,views}.test.ts',
  'test/sim/{admin-calls,deadlines,slow-links,takeovers,too-few-members,wrong-clocks}.test.ts',
  'test/types/*.test.ts',
  'test/sim/full-disks.test.ts',
];
const WITH_CLUSTER = ['test/{cluster,gateway}/**/*.test.ts'];
/**
 * Of these, the ones that observe the operations of all clients in their process. Each gets a process of its own, because the
 * clients of an earlier file may still be finishing their background calls.
 */
const TRACED = [...filesOf('cluster'), ...filesOf('gateway')].filter((file) =>
  /ringkeep:(operation|attempt|retry)|\binstrument\(/.test(
    readFileSync(join(import.meta.dirname, file), 'utf8'),
  ),
);
/** Of the other cluster tests, the ones that `npm test` runs: at least one for each feature. */
const SMOKE = [
  'test/cluster/{smoke,*-manual}.test.ts',
  'test/cluster/{at-most-once,coalescing,many-keys,near-cache,scans-and-watches,salted-counters}.test.ts',
  'test/cluster/{collections,queue-commands,transaction-arguments,transaction-mistakes}.test.ts',
  'test/cluster/{keyv,level-failover}.test.ts',
  'test/cluster/{backup-status,certificates,doctor,metrics,routers,slow,zones}.test.ts',
  'test/gateway/{guards,keys,meaning,playground,ranges,tokens,transactions}.test.ts',
];
/** This simulation takes ten minutes, and its checks keep several GiB of history. */
const SHORT_LIVED_CLIENTS = 'test/sim/short-lived-clients.test.ts';
/**
 * Files that use fake timers. They share processes only with each other, because a fake clock would catch the timers that the
 * servers of other tests leave behind. scripts/check-source.mjs checks that they have this suffix.
 */
const WITH_FAKE_TIMERS = ['{src,lab,bench,test}/**/*.timers.test.ts'];
/**
 * Node imports the files itself. Vite would transform all sources again for each project, and turn each use of an imported name
 * into the call of a getter. `vi.mock`, `vi.resetModules` and a global setup in TypeScript need Vite.
 */
const NATIVE_IMPORTS = {
  experimental: { viteModuleRunner: false, nodeLoader: false },
  execArgv: ['--conditions=ringkeep-source'],
};
const SIDE_BY_SIDE = {
  ...NATIVE_IMPORTS,
  // These limits only detect hangs. The slowest tests take 20 s, and must pass on a busy machine that is four times slower.
  testTimeout: 180_000,
  hookTimeout: 180_000,
  // Half of a machine with two cores would stand still otherwise.
  maxWorkers: Math.max(2, availableParallelism() - 1),
  // A process and all imports for each file would take as long as the tests do. So a module that tests share registers no hooks.
  isolate: false,
};
/** Cluster tests spend much of their time waiting for timeouts, so they get more workers than there are cores. */
const OVERLAPPING = { maxWorkers: availableParallelism() + 1, sequence: { groupOrder: 5 } };
/** The package tests of CI install without a lock file, as users do. They ignore later releases of libraries, so that those cannot fail an unchanged commit. */
const PINNED_DATE = '2027-01-10';
const MACHINE_LOCK = 'test/all/machine-lock.ts';
const WITH_PROCESSES = {
  globalSetup: [MACHINE_LOCK],
  // Each suite would otherwise transform the same sources again.
  fsModuleCache: true,
  testTimeout: 360_000,
  hookTimeout: 180_000,
  fileParallelism: false,
  // After the unit tests: real processes need the cores for themselves.
  sequence: { groupOrder: 1 },
};
const PACKED = { ...WITH_PROCESSES, globalSetup: [MACHINE_LOCK, 'test/release/pack.ts'] };
/** Its hooks build the image. */
const WITH_DOCKER = {
  ...WITH_PROCESSES,
  globalSetup: [MACHINE_LOCK, 'test/support/docker-engine.ts'],
  hookTimeout: 600_000,
};

/** `npm test` runs `unit`, `timers` and `smoke`, and `npm run test:integration` runs `slow`, `cluster` and `traced`. See docs/internals/testing.md. */
export default defineConfig({
  test: {
    // The Docker engine of the container tests is stopped, and what it has written is removed.
    teardownTimeout: 60_000,
    projects: [
      {
        test: {
          ...SIDE_BY_SIDE,
          name: 'unit',
          include: WITHOUT_PROCESSES,
          exclude: [...EXHAUSTIVE, ...SLOW, SHORT_LIVED_CLIENTS, ...WITH_FAKE_TIMERS],
        },
      },
      { test: { ...SIDE_BY_SIDE, name: 'timers', include: WITH_FAKE_TIMERS } },
      { test: { ...SIDE_BY_SIDE, name: 'smoke', include: SMOKE, exclude: TRACED } },
      { test: { ...SIDE_BY_SIDE, ...OVERLAPPING, name: 'slow', include: SLOW } },
      {
        test: {
          ...SIDE_BY_SIDE,
          ...OVERLAPPING,
          name: 'cluster',
          include: WITH_CLUSTER,
          exclude: [...SMOKE, ...TRACED],
        },
      },
      { test: { ...SIDE_BY_SIDE, ...OVERLAPPING, name: 'traced', include: TRACED, isolate: true } },
      { test: { ...SIDE_BY_SIDE, name: 'exhaustive', include: EXHAUSTIVE } },
      {
        test: {
          name: 'many-clients',
          include: [SHORT_LIVED_CLIENTS],
          execArgv: ['--max-old-space-size=8192'],
        },
      },
      {
        test: {
          name: 'mutants',
          include: ['test/mutants/mutants.test.ts'],
          fileParallelism: false,
          sequence: { groupOrder: 1 },
        },
      },
      ...['nginx', 'haproxy'].map((name) => ({
        test: {
          ...WITH_PROCESSES,
          name,
          include: PROXIED_TESTS,
          env: { RINGKEEP_TEST_PROXY: name },
        },
      })),
      ...SUITES.filter(({ command }) => command === undefined).map(({ name }) => ({
        test: {
          ...(name === 'docker' ? WITH_DOCKER : WITH_PROCESSES),
          name,
          include: [`test/${name}/**/*.test.ts`],
        },
      })),
      {
        test: {
          ...WITH_PROCESSES,
          name: 'model',
          include: ['test/model/model.test.ts'],
          // A run reports a hang by itself before this limit.
          testTimeout: 900_000,
        },
      },
      {
        test: {
          ...PACKED,
          name: 'release',
          include: PACKAGE_TESTS,
          env: { npm_config_before: PINNED_DATE },
        },
      },
      {
        test: {
          ...PACKED,
          name: 'toolchains',
          include: ['test/release/**/*.test.ts'],
          exclude: PACKAGE_TESTS,
        },
      },
    ].map(({ test }) => ({
      test: {
        ...test,
        setupFiles: ['test/support/seed.ts', 'test/support/own-config.ts', 'test/support/thread-pool.ts'],
      },
      resolve: FROM_SOURCE,
    })),
  },
});
