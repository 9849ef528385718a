/** Who may import whom, types included; `npm run check` holds it. docs/internals/architecture.md draws it. */
import { readdirSync } from 'node:fs';
import { dirname, join } from 'node:path';

/** Among the folders of each, which others one may import. None imports the files above it, which put them together. */
const DIRECTIONS = {
  src: {
    common: [],
    wire: ['common'],
    node: ['wire', 'common'],
    router: ['wire', 'common'],
    client: ['wire', 'common'],
    keyv: ['client', 'common'],
    level: ['client', 'common'],
    testing: ['client', 'router', 'node', 'wire', 'common'],
    cli: ['client', 'router', 'node', 'wire', 'common'],
  },

  'src/node': {
    wal: [],
    store: [],
    meta: ['wal'],
    core: ['wal', 'store'],
    damage: ['core', 'wal', 'store'],
    shell: ['damage', 'core', 'meta', 'wal', 'store'],
  },

  'src/cli': {
    shared: [],
    keys: ['shared'],
    admin: ['shared'],
    services: ['shared'],
    'import-export': ['shared'],
    completion: ['shared'],
    up: ['admin', 'shared'],
  },

  'src/wire': {
    protocol: [],
    codecs: ['protocol'],
    dial: ['codecs', 'protocol'],
    server: ['dial', 'codecs', 'protocol'],
  },

  'src/node/core': {
    state: [],
    transfers: [],
    host: ['transfers', 'state'],
    replication: ['host', 'transfers', 'state'],
    reads: ['replication', 'host', 'state'],
    'hot-keys': ['replication', 'host', 'state'],
    scrub: ['replication', 'host', 'state'],
  },

  'src/client': {
    calls: [],
    engine: ['calls'],
    features: ['engine', 'calls'],
    api: ['features', 'engine', 'calls'],
  },

  'src/router': {
    proxy: [],
    controller: [],
    store: ['controller'],
    shell: ['store', 'controller'],
  },

  'src/router/controller': {
    state: [],
    leaders: ['state'],
    replicas: ['leaders', 'state'],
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
  ...ROOMS.filter((room) => room !== 'src/client').map((room) => ({
    name: 'through-the-door',
    from: { pathNot: [`^${room}/`, '^bench/(micro|sketches)/'] },
    to: { path: `^${room}/`, pathNot: `^${room}/index\\.ts$` },
  })),
];

export default {
  forbidden: rules.map((rule) => ({ severity: 'error', ...rule })),
  options: {
    exclude: '\\.test\\.ts$',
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
