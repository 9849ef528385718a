/** Who may import whom, types included; `npm run check` holds it. docs/internals/architecture.md draws it. */
import { readdirSync } from 'node:fs';
import { dirname, join } from 'node:path';

/** Returns directions in which each folder may import those of the layers before its own. */
function layers(...rows) {
  return Object.fromEntries(
    rows.flatMap((row, at) => row.map((folder) => [folder, rows.slice(0, at).flat()])),
  );
}

/** Among the folders of each, which others one may import. None imports the files above it, which put them together. */
const DIRECTIONS = {
  src: {
    common: [],
    access: ['common'],
    disk: ['common'],
    wire: ['access', 'disk', 'common'],
    admin: ['wire', 'access', 'disk', 'common'],
    node: ['admin', 'wire', 'access', 'disk', 'common'],
    router: ['admin', 'wire', 'access', 'disk', 'common'],
    client: ['admin', 'wire', 'access', 'common'],
    keyv: ['client', 'common'],
    level: ['client', 'common'],
    testing: ['link', 'client', 'router', 'node', 'admin', 'wire', 'access', 'disk', 'common'],
    telemetry: ['client', 'common'],
    gateway: ['client', 'admin', 'wire', 'access', 'disk', 'common'],
    backup: ['client', 'admin', 'wire', 'access', 'disk', 'common'],
    link: ['backup', 'client', 'admin', 'wire', 'access', 'common'],
    environment: ['client', 'wire', 'access', 'disk', 'common'],
    certs: ['environment', 'wire', 'access', 'disk', 'common'],
    doctor: ['environment', 'admin', 'wire', 'disk', 'common'],
    'import-export': ['environment', 'backup', 'client', 'wire', 'common'],
    deploy: ['certs', 'environment', 'backup', 'client', 'node', 'wire', 'access', 'disk', 'common'],
    'local-cluster': [
      'certs',
      'environment',
      'gateway',
      'client',
      'router',
      'node',
      'admin',
      'wire',
      'access',
      'disk',
      'common',
    ],
    cli: [
      'local-cluster',
      'deploy',
      'import-export',
      'doctor',
      'certs',
      'environment',
      'link',
      'backup',
      'gateway',
      'telemetry',
      'client',
      'router',
      'node',
      'admin',
      'wire',
      'access',
      'disk',
      'common',
    ],
  },
  'src/access': { policy: [], credentials: [], standby: ['policy'] },

  'src/admin': {
    health: [],
    samples: [],
    model: ['health', 'samples'],
    reports: ['model', 'health', 'samples'],
    survey: ['model', 'health'],
  },

  'src/backup': {
    targets: [],
    pacing: [],
    files: ['targets'],
    capture: ['files', 'pacing', 'restorable'],
    restorable: ['files'],
    restore: ['capture', 'files', 'pacing', 'restorable'],
    changes: ['files', 'restorable', 'restore'],
  },

  'src/link': {
    stream: [],
    standby: ['stream'],
    regions: ['stream'],
  },

  'src/gateway': {
    clients: [],
    schemas: [],
    http: ['schemas', 'clients'],
    routes: ['http', 'schemas', 'clients'],
  },

  'src/telemetry': {
    sdk: [],
    server: [],
  },

  'src/node': {
    wal: [],
    store: [],
    meta: [],
    core: ['wal', 'store'],
    damage: ['core', 'wal', 'store'],
    shell: ['damage', 'core', 'meta', 'wal', 'store'],
  },

  'src/cli': {
    base: [],
    keys: ['base'],
    queues: ['keys', 'base'],
    admin: ['base'],
    services: ['base'],
    'import-export': ['base'],
    completion: ['base'],
    access: ['base'],
    certs: ['access', 'base'],
    deploy: ['base'],
    links: ['admin', 'base'],
    top: ['base'],
    up: ['admin', 'base'],
    upgrade: ['admin', 'base'],
    doctor: ['admin', 'base'],
  },

  'src/wire': {
    protocol: [],
    codecs: ['protocol'],
    dial: ['codecs', 'protocol'],
    server: ['dial', 'codecs', 'protocol'],
    auth: ['server', 'dial', 'protocol'],
    etcd: ['dial', 'codecs'],
  },

  'src/node/core': {
    state: [],
    transfers: [],
    host: ['transfers', 'state'],
    condition: ['host'],
    replication: ['host', 'transfers', 'state'],
    reads: ['replication', 'host', 'state'],
    'hot-keys': ['replication', 'host', 'state'],
    scrub: ['replication', 'host', 'state'],
    transactions: ['hot-keys', 'reads', 'replication', 'host', 'state'],
  },

  'src/client': layers(
    ['calls'],
    ['engine', 'ranges'],
    ['contention', 'subscriptions'],
    ['context'],
    ['scans', 'locks', 'updates'],
    ['watches', 'bulk'],
    ['near-cache', 'stored-values'],
    ['messages', 'shared-keyspaces'],
    ['transactions'],
    ['schedules', 'collections', 'read-through'],
    ['queues'],
    ['groups'],
    ['api'],
  ),

  'src/router': {
    proxy: [],
    events: [],
    controller: [],
    store: ['controller'],
    shell: ['store', 'controller'],
    election: ['shell', 'store', 'controller'],
  },

  'src/router/controller': {
    sickness: [],
    state: ['sickness'],
    leaders: ['state', 'sickness'],
    replicas: ['leaders', 'state', 'sickness'],
    splits: ['replicas', 'leaders', 'state'],
    formation: ['replicas', 'leaders', 'state'],
  },

  lab: {
    report: [],
    check: ['report'],
    chaos: ['check', 'report'],
  },

  'lab/chaos': {
    cluster: [],
    workload: [],
    os: ['cluster'],
    faults: ['os', 'cluster', 'workload'],
  },
};

/** Pure and synchronous: events in, effects out. They run nothing but each other; scripts/check-source.mjs looks into them. */
export const PURE = [
  '^src/(node/core|router/controller|router/events|wire/protocol)/',
  '^src/node/(wal|store)/contract\\.ts$',
  '^src/node/damage/rollback\\.ts$',
  '^src/router/(router-role|proxy/routing|election/(candidacy|election|election-ports)|shell/node-liveness|store/topology-store)\\.ts$',
  '^src/cli/upgrade/(blockers|plan)\\.ts$',
  '^src/doctor/(findings|[a-z]+-checks)\\.ts$',
  '^src/client/engine/(retry-policy|circuits|dedup|cluster-view|routes)\\.ts$',
  '^src/client/near-cache/cache-state\\.ts$',
  '^src/common/(errors|limits|random)\\.ts$',
  '^src/common/(bytes|cluster|keyspaces|latency|load|structures)/',
  '^src/common/(faults/(local-faults|network-splits)|links/link-(history|position)|monitoring/(history|trace-parent))\\.ts$',
  '^src/common/(security/certificate-warnings|text/(format|json-shape|text|text-table|units)|time/ticks)\\.ts$',
  '^src/link/stream/sequencer\\.ts$',
  '^src/admin/(health|model|reports|samples)/',
  '^src/access/policy/',
  '^src/disk/disk\\.ts$',
  '^src/node/shell/(disk-trend|follower-lag)\\.ts$',
  '^src/wire/auth/(rate-limiter|rates|request-costs|request-rights|rules|shared-calls)\\.ts$',
  '^(lab/report|bench/workload|bench/report)/',
  '^lab/check/(model|interpret|plan|search|brute-force|minimize|key-check|describe|timeline|watch-check)\\.ts$',
  '^lab/check/transactions/',
  '^lab/chaos/(plan|stats|bounds|violations|verdict|sick-node-verdict|summary|text-report|cluster/health)\\.ts$',
  '^bench/(load/(arrivals|gaps|histogram|phases|recorder|tail)|studies/profile/cpu-shares|servers/sample)\\.ts$',
  '^bench/studies/compare/(etcd-requests|measurements|redis-benchmark|resp)\\.ts$',
  '^bench/studies/growth/(checks|dimensions|figures|memory)\\.ts$',
  '^bench/studies/(sick/(figures|table)|steady/findings)\\.ts$',
  '^bench/studies/runner/(render|report)\\.ts$',
];
const library = (names) => `(^|/)node_modules/(${names})/`;
/** Of `node:crypto`, scripts/check-source.mjs allows only `hash`. */
const PURE_LIBRARIES = [library('msgpackr|@node-rs'), '^(node:)?(crypto|perf_hooks)$'];

/** A library, and the only files of the product that may import it. */
const OWNERS = [
  [library('@grpc|grpc-health-check|protobufjs'), '^src/wire/'],
  [library('level|classic-level'), '^src/disk/'],
  [library('abstract-level'), '^src/level/'],
  [library('@exodus/bytes'), '^src/common/text/'],
  [library('snappy'), '^src/disk/snappy'],
  [library('jose'), '^src/wire/auth/(providers|provider-keys)'],
  [library('croner'), '^src/client/schedules/cron'],
  [library('commander'), '^src/cli/'],
  [library('@peculiar'), '^src/certs/'],
  [library('@opentelemetry'), '^src/telemetry/'],
  [library('fastify|@fastify|ajv'), '^src/gateway/'],
  [library('@aws-sdk|@smithy'), '^src/backup/targets/'],
  [library('pino'), '^src/common/logging/log'],
  [library('@prometheus-io'), '^src/common/monitoring/metrics'],
  [
    '^(node:)?fs(/promises)?$',
    '^src/(common/process/read-bounded|backup/(targets/|files/(change-sorter|temporary-file))|disk/(host-report|node-disk|rotating-file)|access/credentials/(source|secret)|disk/tables/files|wire/dial/direct-writes|(cli|certs|deploy|doctor|environment|import-export|local-cluster)/|gateway/console-files|testing/|telemetry/server/settings)',
  ],
];

/** A room is a folder with an `index.ts`, its door. */
const ROOMS = ['src', 'lab', 'bench']
  .flatMap((top) => readdirSync(top, { recursive: true }).map((file) => join(top, file)))
  .filter((file) => file.endsWith('/index.ts'))
  .map(dirname);

const rules = [
  { name: 'no-circle', from: {}, to: { circular: true } },
  { name: 'one-direction', from: { path: '^src/' }, to: { path: '^(lab|bench)/' } },
  { name: 'one-direction', from: { path: '^lab/' }, to: { path: '^bench/' } },
  ...Object.entries(DIRECTIONS).flatMap(([parent, folders]) =>
    Object.entries(folders).map(([folder, below]) => ({
      name: 'one-direction',
      from: { path: `^${parent}/${folder}/` },
      to: { path: `^${parent}/`, pathNot: `^${parent}/(${[folder, ...below].join('|')})/` },
    })),
  ),
  {
    name: 'pure',
    from: { path: PURE },
    to: { pathNot: [...PURE, ...PURE_LIBRARIES], dependencyTypesNot: ['type-only'] },
  },
  // Besides histograms, this module has clocks.
  {
    name: 'pure',
    from: { path: PURE, pathNot: '^bench/load/histogram' },
    to: { path: '^(node:)?perf_hooks$' },
  },
  // `level` would load any 3.x of classic-level, instead of the pinned one.
  { name: 'pinned-engine', from: {}, to: { path: library('level'), dependencyTypesNot: ['type-only'] } },
  ...OWNERS.map(([path, owner]) => ({
    name: 'library-of-another',
    from: { path: '^src/', pathNot: owner },
    to: { path },
  })),
  // The client's own index.ts is the package's entry, which offers less than its rooms do.
  ...ROOMS.filter((room) => room !== 'src/client').map((room) => ({
    name: 'through-the-door',
    from: { pathNot: `^${room}/` },
    to: { path: `^${room}/`, pathNot: `^${room}/index\\.ts$` },
  })),
];

export default {
  forbidden: rules.map((rule) => ({ severity: 'error', ...rule })),
  options: {
    exclude: ['\\.test\\.ts$', '^test/'],
    doNotFollow: 'node_modules',
    parser: 'tsc',
    tsPreCompilationDeps: true,
    skipAnalysisNotInRules: true,
    enhancedResolveOptions: {
      exportsFields: ['exports'],
      conditionNames: ['ringkeep-source', 'import', 'require', 'node', 'default'],
    },
  },
};
