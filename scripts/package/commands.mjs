/**
 * Makes dist/quick: the command line as one file for short commands and one for servers, as src/cli/commands.ts assigns them, and their
 * names for bin/ringkeep.js. Finding and compiling some hundred modules takes many times as long as all else that a start does.
 */
import { writeFileSync } from 'node:fs';
import { join, relative } from 'node:path';
import { build } from 'rolldown';
import { COMMANDS } from '../../dist/cli/commands.js';

const DIST = join(import.meta.dirname, '../../dist');
const OUT = join(DIST, 'quick');
const FILES = ['main', 'servers'];
/** Of the libraries that we import, those that main.cjs contains. Others are loaded by every short command, which a test finds. */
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

/** Libraries that servers load from node_modules: they have add-ons, or few servers ever need them. */
const APART = /^(@node-rs\/|@grpc\/proto-loader$|@peculiar\/|(level|snappy|reflect-metadata)$)/;

const namesIn = (file) => COMMANDS.filter(({ bundle }) => bundle === file).flatMap(({ names }) => names);

/** Leaves out the commands of other files, and what takes long to load and is not needed. */
const trimFor = (file) => ({
  name: 'trim',
  resolveId(id, importer = '') {
    const external = { id, external: true };
    if (importer === join(DIST, 'cli/commands.js'))
      return COMMANDS.some(({ bundle, load }) => bundle === file && String(load).includes(id))
        ? null
        : external;
    if (APART.test(id)) return external;
    if (Object.hasOwn(STAND_INS, id)) return `\0stand-in:${id}`;
    // The entry without the native add-on.
    if (id === 'msgpackr') return this.resolve('msgpackr/pack', importer);
    if (file === 'servers') return null;
    if (importer.startsWith(DIST)) return id.startsWith('.') || CONTAINED.test(id) ? null : external;
    return importer.endsWith('grpc-js/build/src/index.js') && UNUSED_OF_GRPC.test(id)
      ? '\0stand-in:unused'
      : null;
  },
  load: (id) => STAND_INS[id.replace('\0stand-in:', '')],
  // Modules find the files of the package from where they lie in dist.
  transform: {
    filter: { code: 'import.meta.url' },
    handler(code, id) {
      const path = `require('node:path').join(__dirname, ${JSON.stringify(relative(OUT, id))})`;
      return code.replaceAll('import.meta.url', `require('node:url').pathToFileURL(${path}).href`);
    },
  },
  generateBundle(_, { [`${file}.cjs`]: chunk }) {
    if (file === 'main')
      chunk.code = chunk.code.replace(SELDOM_USED, 'new Proxy({}, { get: (_, name) => $&[name] })');
    // bin/code-cache.js takes the bytes as they are, without decoding them.
    chunk.code = chunk.code.replace(
      /[\x80-\uffff]/g,
      (unit) => `\\u${unit.charCodeAt(0).toString(16).padStart(4, '0')}`,
    );
  },
});

/** Writes the folder; resolves with its chunks. */
export async function buildCommands() {
  const chunks = [];
  for (const file of FILES) {
    const { output } = await build({
      input: join(DIST, 'cli/main.js'),
      platform: 'node',
      plugins: [trimFor(file)],
      checks: { pluginTimings: false },
      output: {
        file: join(OUT, `${file}.cjs`),
        format: 'cjs',
        strict: true,
        comments: false,
        codeSplitting: false,
        // A script of node:vm has no import().
        dynamicImportInCjs: false,
      },
    });
    chunks.push(...output);
  }
  const names = Object.fromEntries(FILES.map((file) => [file, namesIn(file)]));
  writeFileSync(join(OUT, 'names.json'), JSON.stringify(names));
  return chunks;
}
