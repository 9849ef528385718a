/**
 * Runs the examples of the two pages on collections as one program, and compares their output with their
 * comments.
 */
import { format } from 'node:util';
import { compileFunction } from 'node:vm';
import { expect, it } from 'vitest';
import { BulkError, RingkeepError } from '../../src/client/index.ts';
import { openCluster } from '../support/cluster.ts';
import { runnableExamples } from '../support/manual.ts';

const PAGES = ['docs/develop/collections.md', 'docs/reference/collections.md'];

it('the examples print the output that the manual shows', async () => {
  const db = (await openCluster({ nodes: 1 })).connect();
  const code = PAGES.flatMap(runnableExamples)
    .join('\n')
    .replace(/^import .*$/gm, '');
  const printed: string[] = [];
  const console = { log: (...values: unknown[]): void => void printed.push(format(...values)) };
  await compileFunction(`return (async () => {${code}})()`, ['db', 'console', 'RingkeepError', 'BulkError'])(
    db,
    console,
    RingkeepError,
    BulkError,
  );
  const promised = [...code.matchAll(/console\.log\(.*\); \/\/ (.*)$/gm)].map(([, text]) => text);
  expect(promised).toHaveLength(12);
  expect(printed).toEqual(promised);
});
