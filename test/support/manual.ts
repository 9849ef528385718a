/** Extracts the JavaScript and TypeScript examples from the manual and from docstrings. */
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import ts from 'typescript';

const ROOT = fileURLToPath(new URL('../..', import.meta.url));

/** One block of code. */
export interface Example {
  /** The path of its file, relative to the repository. */
  readonly file: string;
  /** The number of its first line in that file. */
  readonly line: number;
  readonly language: 'js' | 'ts';
  readonly code: string;
}

const lineAfter = (text: string, index: number): number => text.slice(0, index).split('\n').length + 1;

/** Returns the paths of all files below `folder` that end with `suffix`. */
export function filesIn(folder: string, suffix: string): string[] {
  const paths = readdirSync(join(ROOT, folder), { recursive: true }).map((file) => `${folder}/${file}`);
  return paths.filter((path) => path.endsWith(suffix)).sort();
}

/** Returns the `js` and `ts` blocks of a Markdown page. */
export function pageExamples(file: string): Example[] {
  const text = readFileSync(join(ROOT, file), 'utf8');
  return [...text.matchAll(/```(js|javascript|ts|typescript)\n(.*?)```/gs)].map((match) => ({
    file,
    line: lineAfter(text, match.index),
    language: match[1]!.startsWith('j') ? 'js' : 'ts',
    code: match[2]!,
  }));
}

/** Returns the code after each `@example` in the sources below `folder`, up to the next tag or the comment's end. */
export function docstringExamples(folder: string): Example[] {
  const sources = filesIn(folder, '.ts').filter((file) => !file.endsWith('.test.ts'));
  return sources.flatMap((file) => {
    const text = readFileSync(join(ROOT, file), 'utf8');
    return [...text.matchAll(/@example\n((?:[ \t]*\*(?! @|\/).*\n)+)/g)].map((match) => ({
      file,
      line: lineAfter(text, match.index),
      language: 'ts',
      code: match[1]!.replaceAll(/^[ \t]*\* ?/gm, ''),
    }));
  });
}

/** Removes only the types of an example, so syntax that this Node.js lacks fails as it would for a user. */
export function toJavaScript({ language, code }: Example): string {
  if (language === 'js') return code;
  const compilerOptions = {
    module: ts.ModuleKind.Preserve,
    target: ts.ScriptTarget.ESNext,
    moduleDetection: ts.ModuleDetectionKind.Force,
    verbatimModuleSyntax: true,
  };
  return ts.transpileModule(code, { compilerOptions }).outputText;
}

/** Returns the examples of a page as JavaScript, with their comments. */
export function runnableExamples(page: string): string[] {
  return pageExamples(page).map(toJavaScript);
}
