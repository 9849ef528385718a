/**
 * The suites of `npm run test:system`, in the order in which they run. A suite is the folder of test/ with its name, and
 * vitest.config.ts makes a project of it.
 */
import { readdirSync } from 'node:fs';
import { join } from 'node:path';
import type { Needs } from '../support/programs.ts';
import { sized } from '../support/scale.ts';
import type { Command } from './system.ts';

export interface Suite extends Needs {
  readonly name: string;
  /** The suite's expected duration at the small scale, on two slow cores. The time limit is a multiple of it. */
  readonly minutes: number;
  /** The expected duration at the full scale, if the suite's tests have sizes. */
  readonly fullMinutes?: number;
  /** Matches the files that need all cores, or that judge times. They never run beside another file. */
  readonly alone?: RegExp;
  /** True if the suite runs in private Linux namespaces. */
  readonly hasNamespaces?: boolean;
  /** The proxies behind which the suite also runs `PROXIED_TESTS`. Each is a vitest project. */
  readonly proxies?: readonly string[];
  /** Returns the command of a suite that is not simply a folder of test/. */
  readonly command?: (jobs: number) => Command;
}

export const ETCD = ['etcd-server', 'etcd-client', 'openssl'] as const;
export const FAULTS = ['strace', 'faketime', 'util-linux'] as const;

/** The tests of the gateway that also run behind real proxies. */
export const PROXIED_TESTS = ['keys', 'ranges', 'transactions', 'queues'].map(
  (name) => `test/gateway/${name}.test.ts`,
);
/** CI runs only these tests of packed packages. The others take minutes, and install the newest bundlers and test runners. */
export const PACKAGE_TESTS = ['package', 'client-package', 'interfaces'].map(
  (name) => `test/release/${name}.test.ts`,
);

/** Returns the test files in a folder of test/, relative to the checkout. */
export function filesOf(folder: string): string[] {
  return readdirSync(join(import.meta.dirname, '..', folder), { recursive: true, encoding: 'utf8' })
    .filter((file) => file.endsWith('.test.ts'))
    .map((file) => `test/${folder}/${file}`)
    .sort();
}

function vitest(jobs: number, files: readonly string[], program = 'npx vitest run'): Command {
  return { line: `VITEST_MAX_WORKERS=${jobs} ${program}`, files };
}

/** Runs crash tests with a key that every server inherits, except those that open stored directories or set their own keys. */
function encryptedCrashes(jobs: number): Command {
  const files = filesOf('crash').filter((file) =>
    sized(
      /kill-all|disk-damage|value-log|wiped-node/.test(file),
      !/golden|released-data|stale-versions|encrypted-/.test(file),
    ),
  );
  return vitest(jobs, files, `RINGKEEP_MASTER_KEY=${'0123456789abcdef'.repeat(4)} npx vitest run`);
}

export const SUITES: readonly Suite[] = [
  {
    name: 'e2e',
    minutes: 36,
    fullMinutes: 90,
    alone: /bench-steady|\/slow\.test/,
    packages: [
      ...ETCD,
      'redis-server',
      'redis-tools',
      'zsh',
      'fish',
      'tmux',
      'curl',
      'python3',
      'bsdutils',
      'procps',
    ],
  },
  { name: 'crash', minutes: 17, fullMinutes: 40, alone: /expiry-herd|many-partitions|watch-storms/ },
  { name: 'crash-encrypted', minutes: 2, fullMinutes: 20, command: encryptedCrashes },
  { name: 'secure', minutes: 8.5, fullMinutes: 17, packages: [...ETCD, 'bsdutils'] },
  { name: 'etcd', minutes: 2, fullMinutes: 4, packages: ETCD },
  { name: 'grpcurl', minutes: 0.5, packages: ['grpcurl'] },
  {
    name: 'proxies',
    minutes: 2.5,
    fullMinutes: 5,
    proxies: ['nginx', 'haproxy'],
    packages: ['nginx', 'haproxy', 'curl'],
  },
  { name: 'console', minutes: 5, packages: process.env.RINGKEEP_CHROMIUM ? [] : ['chromium'] },
  { name: 's3', minutes: 1, packages: ['minio-server', 'rclone'] },
  { name: 'backup', minutes: 2, fullMinutes: 7, packages: ['minio-server'] },
  {
    name: 'model',
    minutes: 2.5,
    command: () => ({ ...vitest(1, ['test/model/model.test.ts']), title: 'processes' }),
  },
  { name: 'regions', minutes: 1, fullMinutes: 4 },
  { name: 'growth', minutes: 1, fullMinutes: 40 },
  { name: 'soak', minutes: 1, fullMinutes: 40 },
  {
    name: 'chaos',
    minutes: 27,
    fullMinutes: 90,
    // Beside a second cluster, the consumers' claims and the controller's lease in etcd expire: both last only 2 s.
    alone: /mutants|consumers|zones|reshard/,
    packages: [...ETCD, ...FAULTS, 'procps'],
  },
  {
    name: 'disk',
    minutes: 6,
    fullMinutes: 15,
    needsRoot: true,
    hasNamespaces: true,
    packages: [...FAULTS, 'mount', 'e2fsprogs', 'perl-base', 'etcd-server'],
  },
  {
    name: 'netns',
    minutes: 13,
    needsRoot: true,
    hasNamespaces: true,
    packages: [
      ...ETCD,
      ...(['util-linux', 'mount', 'nftables', 'iproute2', 'procps', 'passwd', 'systemd'] as const),
      ...(['prometheus', 'curl', 'jq', 'minio-server', 'perl-base'] as const),
    ],
  },
  {
    name: 'monitoring',
    minutes: 4,
    fullMinutes: 25,
    needsRoot: true,
    hasNamespaces: true,
    packages: [...ETCD, 'prometheus', 'util-linux', 'mount'],
  },
  {
    name: 'kubernetes',
    minutes: 18,
    fullMinutes: 36,
    packages: [
      ...ETCD,
      'kubernetes-server',
      'kubernetes-client',
      'kubernetes-helm',
      'minio-server',
      'perl-base',
    ],
  },
  // The files of this suite share one Docker engine, and the names of their images.
  {
    name: 'docker',
    minutes: 10,
    alone: /./,
    needsRoot: true,
    packages: [...ETCD, 'docker.io', 'docker-compose', 'curl'],
  },
  // This suite comes last, because it rebuilds dist.
  {
    name: 'toolchains',
    minutes: 9.5,
    command: (jobs) =>
      vitest(
        jobs,
        filesOf('release').filter((file) => !PACKAGE_TESTS.includes(file)),
        'npx vitest run --project toolchains',
      ),
  },
];

/** Returns the steps that run a suite with at most `jobs` files at a time. */
export function stepsOf(
  { name, alone, hasNamespaces, proxies = [], command }: Suite,
  jobs: number,
): Command[][] {
  if (command) return [[command(jobs)]];
  const files = filesOf(name);
  const program = hasNamespaces ? `scripts/test-rooted.sh ${name}` : `npx vitest run --project ${name}`;
  const run = (some: readonly string[], workers: number): Command[] =>
    some.length === 0 ? [] : [vitest(workers, some, program)];
  // Each of these files sets up the same network, so those that run at the same time need separate namespaces.
  if (name === 'netns')
    return [
      Array.from({ length: jobs }, (_, lane) =>
        run(
          files.filter((_, at) => at % jobs === lane),
          1,
        ),
      ).flat(),
    ];
  const apart = files.filter((file) => alone?.test(file));
  return [
    run(
      files.filter((file) => !apart.includes(file)),
      jobs,
    ),
    run(apart, 1),
    ...proxies.map((proxy) => [
      { ...vitest(jobs, PROXIED_TESTS, `npx vitest run --project ${proxy}`), variant: proxy },
    ]),
  ];
}
