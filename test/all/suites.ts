/** The suites of `npm run test:all`, in the order in which they run, and the programs that each needs. */

/** Programs by the Debian package that has them. */
const PACKAGES = {
  'etcd-server': ['etcd'],
  'etcd-client': ['etcdctl'],
  openssl: ['openssl'],
  strace: ['strace'],
  faketime: ['faketime'],
  'util-linux': ['prlimit', 'unshare'],
  nftables: ['nft'],
  iproute2: ['ip'],
  e2fsprogs: ['mkfs.ext4'],
  'perl-base': ['perl'],
  zsh: ['zsh'],
  fish: ['fish'],
  'redis-server': ['redis-server'],
  'redis-tools': ['redis-benchmark'],
  'nghttp2-client': ['h2load'],
  'docker.io': ['dockerd'],
} as const;

type Package = keyof typeof PACKAGES;

export interface Suite {
  readonly name: string;
  /** Returns the shell command. The environment variable RINGKEEP_SEED has the same seed. */
  readonly command: (seed: number) => string;
  readonly packages?: readonly Package[];
  readonly needsRoot?: boolean;
}

const ETCD = ['etcd-server', 'etcd-client', 'openssl'] as const;
const FAULTS = ['strace', 'faketime', 'util-linux'] as const;
const PEERS = ['redis-server', 'redis-tools', 'nghttp2-client'] as const;

const vitest = (args: string) => (): string => `npx vitest run ${args}`;
const range = (first: number, count: number): string => `${first}..${first + count - 1}`;

export const SUITES: readonly Suite[] = [
  { name: 'properties', command: vitest('--project unit --project timers') },
  { name: 'exhaustive', command: vitest('--project exhaustive') },
  { name: 'simulation', command: (seed) => `npm run --silent sim -- --seeds ${range(seed, 600)}` },
  { name: 'store', command: (seed) => `npm run --silent test:store -- --seeds ${range(seed, 50)}` },
  {
    name: 'damage',
    command: (seed) =>
      `npm run --silent test:damage -- --at-rest ${range(seed, 24)} --running ${range(seed, 6)} --alone ${range(seed, 12)}`,
  },
  { name: 'toolchains', command: vitest('--project toolchains') },
  { name: 'mutants', command: vitest('--project mutants'), packages: ETCD },
  { name: 'etcd', command: vitest('--project etcd'), packages: ETCD },
  { name: 'secure', command: vitest('--project secure'), packages: ETCD },
  { name: 'e2e', command: vitest('--project e2e test/e2e/'), packages: [...ETCD, ...PEERS, 'zsh', 'fish'] },
  { name: 'crash', command: vitest('--project e2e test/crash/'), packages: FAULTS },
  { name: 'soak', command: vitest('--project soak') },
  {
    name: 'disk',
    command: () => 'scripts/test-rooted.sh disk',
    packages: [...FAULTS, 'e2fsprogs', 'perl-base'],
    needsRoot: true,
  },
  {
    name: 'netns',
    command: () => 'scripts/test-rooted.sh netns',
    packages: ['util-linux', 'nftables', 'iproute2'],
    needsRoot: true,
  },
  { name: 'docker', command: vitest('--project docker'), packages: [...ETCD, 'docker.io'], needsRoot: true },
  {
    name: 'chaos',
    command: vitest("--project chaos --exclude '**/{drivers,mutants}.test.ts'"),
    packages: [...ETCD, ...FAULTS],
  },
  { name: 'chaos-faults', command: vitest('--project chaos test/chaos/drivers'), packages: FAULTS },
  { name: 'chaos-mutants', command: vitest('--project chaos test/chaos/mutants'), packages: FAULTS },
];

/** Returns why a suite cannot run here, and what to do about it; null if it can. */
export function obstacleOf(
  { packages = [], needsRoot = false }: Suite,
  machine: { readonly isRoot: boolean; has(program: string): boolean },
): string | null {
  const missing = packages.filter((name) => !PACKAGES[name].every((program) => machine.has(program)));
  if (missing.length > 0) {
    const programs = missing.flatMap((name) => PACKAGES[name].filter((program) => !machine.has(program)));
    return `not found: ${programs.join(', ')}. Install with: sudo apt-get install ${missing.join(' ')}`;
  }
  return needsRoot && !machine.isRoot ? 'it needs root. Run it with sudo' : null;
}
