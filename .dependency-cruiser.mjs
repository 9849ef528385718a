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
    engine: [],
  },

  'src/router': {
    controller: [],
  },

  lab: {
    report: [],
  },
};

/** A room is a folder with an `index.ts`, its door. */
const ROOMS = ['src']
  .flatMap((top) => readdirSync(top, { recursive: true }).map((file) => join(top, file)))
  .filter((file) => file.endsWith('/index.ts'))
  .map(dirname);

const rules = [
  { name: 'no-circle', from: {}, to: { circular: true } },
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
