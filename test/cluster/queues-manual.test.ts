/** Runs the examples of the pages on queues and consumer groups in order, as they are written. */
import { format } from 'node:util';
import { compileFunction } from 'node:vm';
import { expect, it } from 'vitest';
import * as ringkeep from '../../src/client/index.ts';
import { openCluster } from '../support/cluster.ts';
import { runnableExamples } from '../support/manual.ts';
import { soon } from '../support/wait.ts';

/** Runs a page's examples as one program. After the first, it waits until `key` has `value`. */
async function runPage(page: string, key: string, value: number): Promise<string[]> {
  const db = (await openCluster()).connect();
  const [first, ...others] = runnableExamples(page)
    // test/e2e/worker-shutdown.test.ts runs this one in a process of its own.
    .filter((code) => !code.includes('SIGTERM'))
    .map((code) => code.replace(/^import (.*) from 'ringkeep'/m, 'const $1 = ringkeep'));
  const printed: string[] = [];
  const log = (...values: unknown[]): void => void printed.push(format(...values));
  const program = `return (async () => {${first}\nawait handled();\n${others.join('\n')}})()`;
  const handled = (): Promise<void> => soon(async () => expect(await db.get(key)).toBe(value));
  await compileFunction(program, ['db', 'console', 'handled', 'ringkeep'])(db, { log }, handled, ringkeep);
  return printed;
}

it('the examples of queues behave as the manual says', async () => {
  expect(await runPage('docs/develop/queues.md', 'invoiced', 1)).toEqual([
    '{ id: 7 }',
    '{ ready: 0, delayed: 1, active: 0, dead: 0 }',
  ]);
});

it('the examples of consumer groups behave as the manual says', async () => {
  expect(await runPage('docs/develop/consumer-groups.md', 'sold', 2)).toEqual([]);
});
