/** The system programs that the long suites need. A test that lacks one fails with the command that installs it; it is never skipped. */
import { findProgram } from '../../lab/chaos/os/tools.ts';

/** Programs by the package that has them: Debian's, unless FROM_CONDA_FORGE lists it. */
const PACKAGES = {
  'etcd-server': ['etcd'],
  'etcd-client': ['etcdctl'],
  openssl: ['openssl'],
  curl: ['curl'],
  nginx: ['nginx'],
  haproxy: ['haproxy'],
  jq: ['jq'],
  rclone: ['rclone'],
  python3: ['python3'],
  strace: ['strace'],
  faketime: ['faketime'],
  'util-linux': ['prlimit', 'setpriv', 'unshare'],
  mount: ['mount', 'umount', 'losetup'],
  procps: ['ps'],
  passwd: ['useradd'],
  systemd: ['systemd-analyze'],
  bsdutils: ['script'],
  nftables: ['nft'],
  iproute2: ['ip'],
  e2fsprogs: ['mkfs.ext4'],
  'perl-base': ['perl'],
  zsh: ['zsh'],
  fish: ['fish'],
  tmux: ['tmux'],
  'redis-server': ['redis-server'],
  'redis-tools': ['redis-benchmark'],
  'docker.io': ['dockerd'],
  'docker-compose': ['docker-compose'],
  chromium: ['chromium'],
  grpcurl: ['grpcurl'],
  'minio-server': ['minio'],
  prometheus: ['prometheus', 'promtool'],
  'kubernetes-server': ['kube-apiserver', 'kube-controller-manager'],
  'kubernetes-client': ['kubectl'],
  'kubernetes-helm': ['helm'],
} as const;

/** The packages that Debian 12 lacks. It has only version 1 of Compose. */
const FROM_CONDA_FORGE: readonly Package[] = [
  'docker-compose',
  'grpcurl',
  'minio-server',
  'kubernetes-server',
  'kubernetes-client',
  'kubernetes-helm',
];

export type Package = keyof typeof PACKAGES;

const isInstalled = (program: string): boolean => findProgram(program) !== null;

/** Returns which programs of these packages are missing, and how to install them; null if none is. */
export function missingPackages(packages: readonly Package[], has = isInstalled): string | null {
  const missing = [...new Set(packages)].filter((name) => !PACKAGES[name].every((program) => has(program)));
  if (missing.length === 0) return null;
  const programs = missing.flatMap((name) => PACKAGES[name].filter((program) => !has(program)));
  const debian = missing.filter((name) => !FROM_CONDA_FORGE.includes(name));
  const conda = missing.filter((name) => FROM_CONDA_FORGE.includes(name));
  const commands = [
    ...(debian.length === 0 ? [] : [`sudo apt-get install ${debian.join(' ')}`]),
    ...(conda.length === 0 ? [] : [`conda install -c conda-forge ${conda.join(' ')}`]),
  ];
  return `not found: ${programs.join(', ')}. Install with: ${commands.join(' && ')}`;
}

/** What a suite or a search needs of the machine. */
export interface Needs {
  readonly packages?: readonly Package[];
  readonly needsRoot?: boolean;
}

/** Returns what the machine lacks for all of these, with one command that installs it; null if it lacks nothing. */
export function obstacleOf(
  all: readonly Needs[],
  { isRoot, has } = { isRoot: process.getuid?.() === 0, has: isInstalled },
): string | null {
  const missing = missingPackages(
    all.flatMap(({ packages = [] }) => packages),
    has,
  );
  const lacksRoot = !isRoot && all.some(({ needsRoot }) => needsRoot);
  return [missing, lacksRoot && 'needs root. Run it with sudo'].filter(Boolean).join('\n') || null;
}

/** Throws the install command if a program of these packages is missing. */
export function requirePackages(...packages: Package[]): void {
  const missing = missingPackages(packages);
  if (missing !== null) throw new Error(missing);
}

/** Throws if a fault cannot be injected here. `reason` is the result of its `missing`; the programs that it names get an install command. */
export function requireFault(reason: string | null): void {
  if (reason === null) return;
  const words = reason.replace('libfaketime', 'faketime').split(' ');
  const named = (Object.keys(PACKAGES) as Package[]).filter((name) =>
    PACKAGES[name].some((program) => words.includes(program)),
  );
  const advice = named.length === 0 ? '' : `. Install with: sudo apt-get install ${named.join(' ')}`;
  throw new Error(`the fault cannot be injected: ${reason}${advice}`);
}

/** Throws on other systems than Linux. */
export function requireLinux(): void {
  if (process.platform !== 'linux') throw new Error('this test needs Linux');
}
