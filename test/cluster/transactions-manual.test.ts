/** Runs the examples of docs/develop/transactions.md in order, and compares what they print with their comments. */
import { readFileSync } from 'node:fs';
import { format } from 'node:util';
import { compileFunction } from 'node:vm';
import { expect, it } from 'vitest';
import { openCluster } from '../support/cluster.ts';

const PAGE = readFileSync(new URL('../../docs/develop/transactions.md', import.meta.url), 'utf8');

it('the examples print what the manual says', async () => {
  const db = (await openCluster()).connect();
  const examples = [...PAGE.matchAll(/```js\n(.*?)```/gs)].map(([, code]) => code!);
  const printed: string[] = [];
  const console = { log: (...values: unknown[]): void => void printed.push(format(...values)) };
  for (const code of examples)
    await compileFunction(`return (async () => {${code}})()`, ['db', 'console'])(db, console);
  const promised = examples.flatMap((code) =>
    [...code.matchAll(/console\.log\(.*\); \/\/ (.*?)(?:, and .*)?$/gm)].map(([, text]) => text),
  );
  expect(promised).toHaveLength(4);
  expect(printed).toEqual([...promised, 'payment:1 { paid: 10 }']);
});
