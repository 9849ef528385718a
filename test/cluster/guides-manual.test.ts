/** Runs the examples of the SDK's guides in order, and compares their output with their comments. */
import { readFileSync } from 'node:fs';
import { format } from 'node:util';
import { compileFunction } from 'node:vm';
import { expect, it } from 'vitest';
import { type ConnectOptions, RingkeepError } from '../../src/client/index.ts';
import { openCluster } from '../support/cluster.ts';
import { runnableExamples } from '../support/manual.ts';

/** `comments` is the number of outputs that the page shows, and `more` is the output after them. */
const GUIDES = [
  { page: 'docs/develop/keys.md', comments: 4, more: [] },
  { page: 'docs/develop/failures.md', comments: 1, more: [] },
  { page: 'docs/develop/caching.md', comments: 4, more: [] },
  { page: 'docs/develop/locks.md', comments: 0, more: [] },
  { page: 'docs/develop/scans-and-watches.md', comments: 3, more: [] },
  { page: 'docs/develop/transactions.md', comments: 5, more: ['payment:1 { paid: 10 }'] },
];

it.each(GUIDES)('the examples of $page print the output that it shows', async ({ page, comments, more }) => {
  const cluster = await openCluster();
  const text = readFileSync(new URL(`../../${page}`, import.meta.url), 'utf8');
  const examples = runnableExamples(page);
  const printed: string[] = [];
  const log = (...values: unknown[]): void => void printed.push(format(...values));
  const scope = {
    db: cluster.connect(),
    connect: (_url: string, options?: ConnectOptions) => cluster.connect(options),
    RingkeepError,
    order: { tea: 2 },
    console: { log, warn: log },
  };
  for (const code of examples) {
    const program = `return (async () => {${code.replace(/^import .*/gm, '')}})()`;
    await compileFunction(program, Object.keys(scope))(...Object.values(scope));
  }
  const shown = [...text.matchAll(/console\.log\(.*\); \/\/ (.*?)(?:, and .*)?$/gm)].map(
    ([, output]) => output,
  );
  expect(shown).toHaveLength(comments);
  expect(printed).toEqual([...shown, ...more]);
});
