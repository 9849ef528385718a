/**
 * Makes dist/quick: the command line as one file, with only the commands that src/cli/commands.ts calls quick, and their names for
 * bin/ringkeep.js. Finding and compiling some hundred modules takes many times as long as such a command does.
 */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { build } from 'rolldown';
import { COMMANDS } from '../../dist/cli/commands.js';

const DIST = join(import.meta.dirname, '../../dist');
/** As deep as dist/cli, from where package.json is found. */
const OUT = join(DIST, 'quick');
/** Of the libraries that we import, those that the file contains. Others are loaded by every quick command, which a test finds. */
const CONTAINED = /^(commander|msgpackr|protobufjs|@grpc\/grpc-js)(\/|$)/;
/** What the index of grpc-js loads for servers, and for ways of balancing and resolving that channel.ts does not ask for. */
const UNUSED_OF_GRPC =
  /^\.\/(server(-\w+)?|orca|experimental|resolver-(ip|uds)|load-balancer-(?!pick-first).*)$/;
/** Modules of Node's that few commands use: they are loaded when a member is read. */
const SELDOM_USED =
  /(?<== )require\("(?:node:)?(?:child_process|os|fs\/promises|readline|readline\/promises|stream\/consumers)"\)(?=;)/g;
/** What is imported in the place of a module. */
const STAND_INS = {
  // grpc-js asks of every address whether it is IPv6, and Node's pattern for that takes 5 ms to compile.
  net: `const net = require('node:net');
    module.exports = { __proto__: net, isIPv6: (host) => host.includes(':') && net.isIPv6(host) };`,
  // It makes a resolver for every channel, and uses it only if the environment says so.
  dns: `module.exports = process.env.GRPC_NODE_USE_ALTERNATIVE_RESOLVER ? require('node:dns')
    : { promises: { __proto__: new Proxy({}, { get: (_, name) => require('node:dns').promises[name] }), Resolver: class {} } };`,
  'protobufjs/light.js': `module.exports = { get Root() { return require('protobufjs/light').Root; } };`,
  unused: 'exports.setup = () => {};',
};

const rows = COMMANDS.filter(({ isQuick }) => isQuick);

const trim = {
  name: 'trim',
  resolveId(id, importer = '') {
    const external = { id, external: true };
    if (importer === join(DIST, 'cli/commands.js'))
      return rows.some(({ load }) => String(load).includes(id)) ? null : external;
    if (id === '@grpc/proto-loader') return external;
    if (Object.hasOwn(STAND_INS, id)) return `\0stand-in:${id}`;
    // The entry without the native add-on.
    if (id === 'msgpackr') return this.resolve('msgpackr/pack', importer);
    if (importer.startsWith(DIST)) return id.startsWith('.') || CONTAINED.test(id) ? null : external;
    return importer.endsWith('grpc-js/build/src/index.js') && UNUSED_OF_GRPC.test(id)
      ? '\0stand-in:unused'
      : null;
  },
  load: (id) => STAND_INS[id.replace('\0stand-in:', '')],
  generateBundle(_, { 'main.cjs': chunk }) {
    chunk.code = chunk.code
      .replace(SELDOM_USED, 'new Proxy({}, { get: (_, name) => $&[name] })')
      // bin/code-cache.js takes the bytes as they are, without decoding them.
      .replace(/[\x80-\uffff]/g, (unit) => `\\u${unit.charCodeAt(0).toString(16).padStart(4, '0')}`);
  },
};

/** Writes the folder; resolves with its chunks. */
export async function buildQuickCommands() {
  const { output } = await build({
    input: join(DIST, 'cli/main.js'),
    platform: 'node',
    plugins: [trim],
    checks: { pluginTimings: false },
    output: {
      file: join(OUT, 'main.cjs'),
      format: 'cjs',
      strict: true,
      comments: false,
      codeSplitting: false,
      // A script of node:vm has no import().
      dynamicImportInCjs: false,
    },
  });
  writeFileSync(join(OUT, 'names.json'), JSON.stringify(rows.flatMap(({ names }) => names)));
  return output;
}
