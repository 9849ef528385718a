/**
 * Makes what the package exports, in dist/package, of what the compiler has left in dist. It is one CommonJS build that contains
 * grpc-js; ES modules and their types only name its exports, so each class is there once however it is loaded.
 */
import { mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { basename, dirname, join } from 'node:path';
import { build } from 'rolldown';
import { bundleable } from './bundleable.mjs';
import { buildCommands } from './commands.mjs';
import { buildConsole } from './console.mjs';
import { withoutInternalMembers } from './public-types.mjs';
import { finishBuild } from './sources.mjs';

const DIST = join(import.meta.dirname, '../../dist');
const OUT = join(DIST, 'package');
/** As deep as dist/common/wire, from where the schema is found. */
const CJS = join(OUT, 'cjs');
const REAL_TIME = join(import.meta.dirname, 'real-time.mjs');
const LOAD_LIBRARY = join(import.meta.dirname, 'load-library.mjs');
/** The folder in dist of each entry point. */
const ENTRIES = {
  client: 'client',
  keyv: 'keyv',
  level: 'level',
  opentelemetry: 'telemetry/sdk',
  testing: 'testing',
};
const TIMERS = ['Timeout', 'Interval', 'Immediate'].flatMap((kind) => [`set${kind}`, `clear${kind}`]);
/** Libraries that are loaded at their first use, with the names that are imported. */
const LAZY = {
  'classic-level': ['ClassicLevel'],
  pino: ['pino'],
  'prom-client': ['collectDefaultMetrics', 'Counter', 'Gauge', 'Registry'],
  snappy: ['uncompressSync'],
};

const STAND_INS = {
  'node:timers': `export * from ${JSON.stringify(REAL_TIME)};`,
  'node:timers/promises': `export { delay as setTimeout, nextTurn as setImmediate } from ${JSON.stringify(REAL_TIME)};`,
};
for (const [library, names] of Object.entries(LAZY)) {
  const load = `require(${JSON.stringify(LOAD_LIBRARY)}).loadLibrary('${library}', () => require('${library}'))`;
  const getters = names.map((name) => `get ${name}() { return (loaded ??= ${load}).${name}; }`);
  STAND_INS[library] = `let loaded; module.exports = { ${getters} };`;
}

const standIns = {
  name: 'stand-ins',
  resolveId(id, importer) {
    if (!Object.hasOwn(STAND_INS, id)) return null;
    return importer.startsWith(DIST) ? `\0stand-in:${id}` : { id, external: true };
  },
  load: (id) => (id.startsWith('\0stand-in:') ? STAND_INS[id.slice('\0stand-in:'.length)] : null),
};

/** Copies a declaration and those that it names, without their internal members. */
function copyTypes(file, copied) {
  if (copied.has(file)) return;
  copied.add(file);
  const text = withoutInternalMembers(readFileSync(join(DIST, file), 'utf8'));
  mkdirSync(join(CJS, 'types', dirname(file)), { recursive: true });
  writeFileSync(join(CJS, 'types', file), text);
  for (const [, path] of text.matchAll(/(?:from |import\()['"](\.[^'"]+)\.ts['"]/g))
    copyTypes(join(dirname(file), `${path}.d.ts`), copied);
}

function licensesOf(chunks) {
  const files = chunks.flatMap(({ moduleIds }) => moduleIds);
  const folders = new Set(files.flatMap((file) => /^.*\/node_modules\/(?:@[^/]+\/)?[^/]+/.exec(file) ?? []));
  return [...folders]
    .filter((folder) => !DIST.startsWith(folder))
    .sort()
    .map((folder) => {
      const { name, version, license: id } = JSON.parse(readFileSync(join(folder, 'package.json'), 'utf8'));
      const license = readdirSync(folder).find((file) => /^licen[cs]e/i.test(file));
      // Some packages of the AWS SDK only name their license, whose text the others have.
      const text = license === undefined ? `License: ${id}\n` : readFileSync(join(folder, license), 'utf8');
      return `${name} ${version}\n\n${text}`;
    });
}

rmSync(OUT, { recursive: true, force: true });
const { output } = await build({
  input: Object.fromEntries(
    Object.entries(ENTRIES).map(([name, folder]) => [name, join(DIST, folder, 'index.js')]),
  ),
  platform: 'node',
  // Test clusters import the log readers of src/backup, and never open a target.
  external: ['#aws-sdk', /^@node-rs\//, '@grpc/proto-loader', '@opentelemetry/api'],
  plugins: [standIns, bundleable],
  checks: { pluginTimings: false },
  transform: {
    inject: {
      ...Object.fromEntries(
        [...TIMERS, 'queueMicrotask', 'performance'].map((name) => [name, [REAL_TIME, name]]),
      ),
      // Jest's jsdom environment lacks these globals.
      TextDecoder: ['node:util', 'TextDecoder'],
      TextEncoder: ['node:util', 'TextEncoder'],
      Date: [REAL_TIME, 'RealDate'],
      'process.nextTick': [REAL_TIME, 'nextTick'],
      'process.hrtime': [REAL_TIME, 'hrtime'],
    },
  },
  output: {
    dir: CJS,
    format: 'cjs',
    strict: true,
    comments: false,
    chunkFileNames: '[name].js',
    // Node reads through a file that an ES module imports, slowly, for its exports: entries are kept small.
    codeSplitting: {
      groups: [
        { name: 'sdk', test: (id) => id.startsWith(join(DIST, 'client')) },
        { name: 'servers', test: (id) => id.startsWith(join(DIST, 'testing')) },
      ],
    },
  },
});
writeFileSync(join(CJS, 'package.json'), '{ "type": "commonjs" }\n');
const copied = new Set();
for (const { name, exports } of output.filter(({ isEntry }) => isEntry)) {
  copyTypes(`${ENTRIES[name]}/index.d.ts`, copied);
  const names = exports.join(', ');
  writeFileSync(
    join(OUT, `${name}.js`),
    `import all from './cjs/${name}.js';\nexport const { ${names} } = all;\n`,
  );
  writeFileSync(join(OUT, `${name}.d.ts`), `export * from './cjs/types/${ENTRIES[name]}/index.js';\n`);
}
// The sources of these files explain why their libraries are bundled.
const libraries = [];
for (const file of ['backup/targets/s3/aws-sdk.js', 'tools/certs/x509.js']) {
  const { output: chunks } = await build({
    input: join(DIST, file),
    platform: 'node',
    // Unlike its CommonJS build, the AWS SDK's ES modules let the bundler drop the commands that are not used.
    resolve: { mainFields: ['module', 'main'], conditionNames: ['module', 'node', 'import', 'default'] },
    checks: { pluginTimings: false },
    output: {
      file: join(CJS, basename(file)),
      format: 'cjs',
      strict: true,
      comments: false,
      codeSplitting: false,
    },
  });
  libraries.push(...chunks);
}
const quick = await buildCommands();
const pages = await buildConsole();
// Last: prepare.mjs knows a finished build by it.
writeFileSync(
  join(OUT, 'LICENSES.txt'),
  licensesOf([...output, ...libraries, ...quick, ...pages]).join('\n\n'),
);
finishBuild();
