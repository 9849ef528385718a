/** The suites of `npm run test:all`, in the order in which they run, and the programs that each needs. */
import { keyText } from '../support/encryption.ts';
import { missingPackages, type Package } from '../support/programs.ts';

export interface Suite {
  readonly name: string;
  /** Returns the shell command. The environment variable RINGKEEP_SEED has the same seed. */
  readonly command: (seed: number) => string;
  readonly packages?: readonly Package[];
  readonly needsRoot?: boolean;
}

const ETCD = ['etcd-server', 'etcd-client', 'openssl'] as const;
const FAULTS = ['strace', 'faketime', 'util-linux'] as const;
const PEERS = ['redis-server', 'redis-tools'] as const;

const vitest = (args: string) => (): string => `npx vitest run ${args}`;
const range = (first: number, count: number): string => `${first}..${first + count - 1}`;

export const SUITES: readonly Suite[] = [
  {
    name: 'properties',
    command: vitest('--project unit --project timers --project slow'),
  },
  { name: 'gateway', command: vitest('--project smoke --project cluster test/gateway/') },
  {
    name: 'proxies',
    command: vitest('--project proxies --project nginx --project haproxy'),
    packages: ['nginx', 'haproxy', 'curl'],
  },
  { name: 'exhaustive', command: vitest('--project exhaustive') },
  { name: 'many-clients', command: vitest('--project many-clients') },
  { name: 'simulation', command: (seed) => `npm run --silent sim -- --seeds ${range(seed, 600)}` },
  { name: 'sick-nodes', command: () => 'RINGKEEP_SICK_TRIALS=all npx vitest run test/sim/sickness/' },
  { name: 'store', command: (seed) => `npm run --silent test:store -- --seeds ${range(seed, 50)}` },
  {
    name: 'model',
    command: (seed) => `npm run --silent test:model -- --seeds ${range(seed, 10)}`,
  },
  { name: 'model-released', command: vitest('--project model test/model/released') },
  { name: 'released', command: () => 'npm run --silent test:released', packages: ['curl', 'python3'] },
  {
    name: 'damage',
    command: (seed) =>
      `npm run --silent test:damage -- --at-rest ${range(seed, 24)} --running ${range(seed, 6)} --alone ${range(seed, 12)}`,
  },
  {
    name: 'backup-damage',
    command: () => 'RINGKEEP_DAMAGE_RUNS=100 npx vitest run test/cluster/backup-engine/damage',
  },
  { name: 'toolchains', command: vitest('--project toolchains') },
  { name: 'mutants', command: vitest('--project mutants'), packages: ETCD },
  { name: 'etcd', command: vitest('--project etcd'), packages: ETCD },
  { name: 'secure', command: vitest('--project secure'), packages: [...ETCD, 'bsdutils'] },
  {
    name: 'e2e',
    command: vitest('--project e2e test/e2e/'),
    packages: [...ETCD, ...PEERS, 'zsh', 'fish', 'tmux', 'curl', 'python3', 'bsdutils', 'procps'],
  },
  { name: 'grpcurl', command: vitest('--project grpcurl'), packages: ['grpcurl'] },
  { name: 's3', command: vitest('--project s3'), packages: ['minio-server', 'rclone'] },
  { name: 'backup', command: vitest('--project backup'), packages: ['minio-server'] },
  {
    name: 'console',
    command: vitest('--project console'),
    packages: process.env.RINGKEEP_CHROMIUM ? [] : ['chromium'],
  },
  { name: 'crash', command: vitest('--project e2e test/crash/') },
  {
    name: 'crash-encrypted',
    // Every server inherits the key. The excluded files open stored directories, or set their own keys.
    command: () =>
      `RINGKEEP_MASTER_KEY=${keyText('crash')} npx vitest run --project e2e test/crash/ --exclude '**/{golden,released-data,stale-versions,encrypted-*}.test.ts'`,
  },
  { name: 'soak', command: vitest('--project soak') },
  { name: 'growth', command: vitest('--project growth') },
  { name: 'regions', command: vitest('--project regions') },
  {
    name: 'disk',
    command: () => 'scripts/test-rooted.sh disk',
    packages: [...FAULTS, 'mount', 'e2fsprogs', 'perl-base', 'etcd-server'],
    needsRoot: true,
  },
  {
    name: 'netns',
    command: () => 'scripts/test-rooted.sh netns',
    packages: [
      'util-linux',
      'mount',
      'nftables',
      'iproute2',
      'procps',
      'passwd',
      'systemd',
      'prometheus',
      'curl',
      'jq',
      'minio-server',
      'perl-base',
      ...ETCD,
    ],
    needsRoot: true,
  },
  {
    name: 'monitoring',
    command: () => 'scripts/test-rooted.sh monitoring',
    packages: [...ETCD, 'prometheus', 'util-linux', 'mount'],
    needsRoot: true,
  },
  {
    name: 'kubernetes',
    command: vitest('--project kubernetes'),
    packages: [
      ...ETCD,
      'kubernetes-server',
      'kubernetes-client',
      'kubernetes-helm',
      'minio-server',
      'perl-base',
    ],
  },
  {
    name: 'docker',
    command: vitest('--project docker'),
    packages: [...ETCD, 'docker.io', 'docker-compose', 'curl'],
    needsRoot: true,
  },
  {
    name: 'chaos',
    command: vitest("--project chaos --exclude '**/{drivers,mutants}.test.ts'"),
    packages: [...ETCD, ...FAULTS, 'procps'],
  },
  { name: 'chaos-faults', command: vitest('--project chaos test/chaos/drivers'), packages: FAULTS },
  { name: 'chaos-mutants', command: vitest('--project chaos test/chaos/mutants') },
];

/** Returns why a suite cannot run here, and what to do about it; null if it can. */
export function obstacleOf(
  { packages = [], needsRoot = false }: Suite,
  machine: { readonly isRoot: boolean; has(program: string): boolean },
): string | null {
  const lacksRoot = needsRoot && !machine.isRoot;
  return missingPackages(packages, machine.has) ?? (lacksRoot ? 'it needs root. Run it with sudo' : null);
}
