/** Runs the examples of docs/develop/collections.md as one program, and compares what they print with their comments. */
import { readFileSync } from 'node:fs';
import { format } from 'node:util';
import { compileFunction } from 'node:vm';
import { expect, it } from 'vitest';
import { openCluster } from '../support/cluster.ts';

const PAGE = readFileSync(new URL('../../docs/develop/collections.md', import.meta.url), 'utf8');

it('the examples print what the manual says', async () => {
  const db = (await openCluster({ nodes: 1 })).connect();
  const code = [...PAGE.matchAll(/```js\n(.*?)```/gs)].map(([, example]) => example).join('\n');
  const printed: string[] = [];
  const console = { log: (...values: unknown[]): void => void printed.push(format(...values)) };
  await compileFunction(`return (async () => {${code}})()`, ['db', 'console'])(db, console);
  const promised = [...code.matchAll(/console\.log\(.*\); \/\/ (.*)$/gm)].map(([, text]) => text);
  expect(promised).toHaveLength(10);
  expect(printed).toEqual(promised);
});
