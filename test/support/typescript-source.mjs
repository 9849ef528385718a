/**
 * Transpiles a TypeScript file for use outside vitest, and caches it in node_modules/.cache by content. It
 * also applies the deliberate bug of this process: RINGKEEP_MUTANT='[{"file", "start", "end", "text"}]' in
 * the environment puts `text` in that place when the file is loaded. test/mutants/edits.ts finds the places,
 * so that a child need not load the compiler.
 */
import { createHash } from 'node:crypto';
import { mkdir, readFile, rename, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { threadId } from 'node:worker_threads';

const ROOT = fileURLToPath(new URL('../..', import.meta.url));
const CACHE = join(ROOT, 'node_modules/.cache/typescript-loader');
/** Part of a cached file's name: to be raised with a change of the compiler's options below. */
const FORMAT = 1;

/** Each place that is changed; without any, the code is as it is. */
const mutant = process.env.RINGKEEP_MUTANT ? JSON.parse(process.env.RINGKEEP_MUTANT) : [];

/** Absolute paths of the files to be changed. */
export const mutated = [...new Set(mutant.map(({ file }) => join(ROOT, file)))];

/** Returns the changed text of the file at this absolute path, by default as the mutant of this process says. */
export function mutate(source, path, splices = mutant) {
  const own = splices.filter(({ file }) => join(ROOT, file) === path).sort((a, b) => b.start - a.start);
  let text = source;
  let untouched = source.length;
  for (const splice of own) {
    if (splice.end > untouched) throw new Error(`the places of a mutant overlap in ${splice.file}`);
    text = text.slice(0, splice.start) + splice.text + text.slice(splice.end);
    untouched = splice.start;
  }
  return text;
}

/** Returns JavaScript. The compiler takes longest to load: it is not needed where the result is there already. */
export async function transpile(source) {
  const hash = createHash('sha256').update(`${FORMAT}\n${source}`).digest('hex');
  const cached = join(CACHE, `${hash}.mjs`);
  try {
    return await readFile(cached, 'utf8');
  } catch {
    // Made below.
  }
  const { default: ts } = await import('typescript');
  const { outputText } = ts.transpileModule(source, {
    compilerOptions: {
      module: ts.ModuleKind.ESNext,
      target: ts.ScriptTarget.ES2023,
      verbatimModuleSyntax: true,
    },
  });
  await mkdir(CACHE, { recursive: true });
  // Several processes may make the same one: each puts a whole file in its place.
  const own = `${cached}.${process.pid}.${threadId}`;
  await writeFile(own, outputText);
  await rename(own, cached);
  return outputText;
}
