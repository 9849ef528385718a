/** Checks that the examples of the manual and of the docstrings, and the SDK's options, suit strict TypeScript. */
import { dirname } from 'node:path';
import ts from 'typescript';
import { expect, it } from 'vitest';
import { docstringExamples, type Example, filesIn, pageExamples } from '../support/manual.ts';
import { compile, ENTRY_POINTS, errorsIn, optionsRefusingUndefined } from './compiler.ts';

/** The only names that an example may use without a declaration on its page. */
const GLOBALS = `declare const db: import('ringkeep').RingkeepClient;
declare const connect: typeof import('ringkeep').connect;`;
/** Maps a page to the guide whose examples it continues. */
const CONTINUED: Readonly<Record<string, string>> = {
  'docs/reference/collections.md': 'docs/develop/collections.md',
};
const IMPORT = /^ *import (type )?(?:\{([^}]*)\}|.*) from ('.*');/gm;

/**
 * Joins examples to a module in which each keeps its line numbers, unless it follows another page. Each one opens a
 * nested block, so that it can use the names of the earlier ones, or declare them again.
 */
function moduleOf(examples: readonly Example[]): string {
  const imports = new Set<string>();
  const hoist = (statement: string, type = '', names?: string, from?: string): string => {
    if (names === undefined) imports.add(statement.trim());
    for (const name of names?.match(/\w[\w ]*/g) ?? [])
      imports.add(`import { ${type}${name.trim()} } from ${from};`);
    return statement.replace(/.+/g, '');
  };
  let text = '';
  for (const { line, code } of examples)
    text += `${'\n'.repeat(Math.max(0, line - text.split('\n').length))}{${code.replace(IMPORT, hoist)}`;
  return [text, '}'.repeat(examples.length), ...imports].join('\n');
}

const pages = ['README.md', 'examples/README.md', ...filesIn('docs', '.md')].filter(
  (page) => !page.startsWith('docs/reference/sdk/') && pageExamples(page).length > 0,
);
const docstrings = Object.values(ENTRY_POINTS).map(dirname).flatMap(docstringExamples);
const examples = new Map([
  ...pages.map(
    (page) => [`${page}.ts`, moduleOf([CONTINUED[page] ?? [], page].flat().flatMap(pageExamples))] as const,
  ),
  ...docstrings.map((example, at) => [`${example.file}.${at}.ts`, moduleOf([example])] as const),
]);
const MISTAKES = `import { RingkeepError } from 'ringkeep';
(await db.get<string>('a')).length;
RingkeepError.missing;
db as any;
`;
const PATHS = `type User = { email: string; address: { city: string } };
export const misspelt = { email: { on: 'emial' } } as const;
db.collection<User>('users', { indexes: misspelt });
db.collection<User>('users', { indexes: { a: { on: ['email', 'address.town'] } } });
db.collection<User>('users', { indexes: { a: { on: ['email', 'address.city'] } } });
db.collection<User>('users', { indexes: misspelt as import('ringkeep').Indexes });
`;
const program = compile(
  new Map([
    ...examples,
    ['paths.ts', PATHS],
    ['globals.d.ts', GLOBALS],
    ['mistakes.ts', moduleOf([{ file: '', line: 10, language: 'ts', code: MISTAKES }])],
    [
      'src/options.ts',
      'export declare function open(): Promise<{ put(options?: { a?: 1; b?: 1 | undefined }): void }>;',
    ],
  ]),
);

it('every example of the manual and the docstrings compiles', () => {
  expect(pages.length).toBeGreaterThan(20);
  expect(docstrings.length).toBeGreaterThan(80);
  expect([...examples.keys()].flatMap((file) => errorsIn(program, file))).toEqual([]);
});

it('an optional option accepts undefined, unless that would widen the call', () => {
  const refusing = Object.values(ENTRY_POINTS).flatMap((file) => optionsRefusingUndefined(program, file));
  // A client needs its endpoints, and the arguments of `ratesBetween` are results of the SDK.
  const isOption = (name: string): boolean => !/\.endpoints$|^(ProcessCounters|NodeSample)\./.test(name);
  const names = new Set(refusing.filter(isOption).map((name) => name.split('.').at(-1)));
  expect([...names].sort().join(' ')).toBe('gte ifFence ifVersion keyspace limit lte partitions ttlMs');
});

it('an index on a path that the documents lack compiles, but is marked as deprecated', () => {
  expect(errorsIn(program, 'paths.ts')).toEqual([]);
  const marks = program
    .getSourceFile('paths.ts')!
    .statements.filter(ts.isExpressionStatement)
    .map(({ expression }) => {
      const { declaration } = program.getTypeChecker().getResolvedSignature(expression as ts.CallExpression)!;
      return ts.getJSDocDeprecatedTag(declaration!) !== undefined;
    });
  expect(marks).toEqual([true, true, false, false]);
});

it('these checks find deliberate mistakes', () => {
  expect(errorsIn(program, 'mistakes.ts')).toEqual([
    expect.stringMatching(/:11: .*possibly 'undefined'/),
    expect.stringMatching(/:12: .*'missing' does not exist/),
    'mistakes.ts:13: uses any',
  ]);
  expect(optionsRefusingUndefined(program, 'src/options.ts')).toEqual([expect.stringMatching(/\.a$/)]);
});
