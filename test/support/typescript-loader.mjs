/**
 * Lets a process run TypeScript on Node 20: `node --import ./typescript-loader.mjs file.ts`.
 * Types are dropped, not checked (`npm run check` does that). Runs twice: in the main thread, where it
 * registers itself, and as the registered hooks, in a thread of their own. A deliberate bug
 * (typescript-source.mjs) is put in on the way.
 * INVARIANT: a process with a mutant never exits with 0 unless the whole mutant was applied: a file that was
 * never loaded makes the exit status 1.
 */
import { readFileSync } from 'node:fs';
import { createRequire, register } from 'node:module';
import { fileURLToPath } from 'node:url';
import { isMainThread } from 'node:worker_threads';
import { mutate, mutated } from './typescript-source.mjs';

const { transformSync } = isMainThread ? {} : await import('rolldown/utils');
/** Vitest appends a query to the URL of a file that it evaluates again. */
const TYPESCRIPT = /\.ts(\?|$)/;
const RELATIVE_TYPESCRIPT = /^\.\.?\/.*\.ts$/;
/** In watch mode, Vitest's own hook must see every import, to know which tests a change affects. */
const IS_WATCHING = process.env.VITEST_MODE === 'WATCH';
const DIST = new URL('../../dist/', import.meta.url).href;

/** Each set to 1 by the hooks' thread once it has met that file of the mutant. */
let met = new Int32Array(new SharedArrayBuffer(4 * mutated.length));

if (isMainThread) {
  register(import.meta.url, { data: met });
  process.on('exit', () => {
    for (const [at, file] of mutated.entries()) {
      if (Atomics.load(met, at) === 1) continue;
      process.stderr.write(`RINGKEEP_MUTANT: ${file} was never loaded\n`);
      process.exitCode = 1;
    }
  });
}

/** Node calls it in the hooks' thread with the `data` of `register`. */
export function initialize(shared) {
  met = shared;
}

/** Node's resolve hook: outside dist, `#src/` and `#lab/` are the sources, never the build ("imports" in package.json), so each class is there once. */
export function resolve(specifier, context, next) {
  if (!IS_WATCHING && RELATIVE_TYPESCRIPT.test(specifier))
    return { url: new URL(specifier, context.parentURL).href, shortCircuit: true };
  if (context.parentURL?.startsWith(DIST)) return next(specifier, context);
  return next(specifier, { ...context, conditions: [...context.conditions, 'ringkeep-source'] });
}

/** Oxc would import the helpers of `using` from a further package. TypeScript is slower, but writes them into the file. */
function transpileWithHelpers(source, fileName) {
  const compilerOptions = {
    module: 'esnext',
    target: 'es2023',
    verbatimModuleSyntax: true,
    inlineSourceMap: true,
  };
  return createRequire(import.meta.url)('typescript').transpileModule(source, { fileName, compilerOptions })
    .outputText;
}

/** Returns JavaScript with a source map. Oxc needs about a millisecond for a file, so there is no cache. */
function transpile(source, path) {
  const { code, map, errors } = transformSync(path, source, {
    target: 'es2023',
    tsconfig: false,
    sourcemap: true,
    typescript: { onlyRemoveTypeImports: true },
  });
  if (errors.length > 0) throw new SyntaxError(errors.map(({ message }) => message).join('\n'));
  if (code.includes('@oxc-project/runtime')) return transpileWithHelpers(source, path);
  const positions = JSON.stringify({ version: 3, sources: [path], names: map.names, mappings: map.mappings });
  return `${code}\n//# sourceMappingURL=data:application/json;base64,${Buffer.from(positions).toString('base64')}`;
}

/** Node's load hook: transpiles `.ts` files one by one. */
export function load(url, context, next) {
  if (!TYPESCRIPT.test(url)) return next(url, context);
  const path = fileURLToPath(url);
  const at = mutated.indexOf(path);
  if (at >= 0) Atomics.store(met, at, 1);
  const source = transpile(mutate(readFileSync(path, 'utf8'), path), path);
  return { format: 'module', source, shortCircuit: true };
}
