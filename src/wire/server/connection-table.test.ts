import { expect, it } from 'vitest';
import { HEALTH_CONNECTIONS_MAX } from '../../common/limits.ts';
import { ConnectionTable, UNUSED_CONNECTIONS_MIN } from './connection-table.ts';

function tableOf(max: number) {
  const closed: string[] = [];
  const table = new ConnectionTable<string>(max, (peer) => closed.push(peer));
  const add = (name: string, count: number): string[] =>
    Array.from({ length: count }, (_, at) => {
      table.add(`${name}${at}`, `${name}${at}`);
      return `${name}${at}`;
    });
  return { table, closed, add };
}

it('closes the connections that have been unused longest, and none that is in use', () => {
  const { table, closed, add } = tableOf(100);
  add('a', 100);
  table.use('a0');
  table.use('a0')();
  table.use('a1')();
  table.useForProbes('a2');
  table.delete('a3');
  add('b', 3);
  expect(closed).toEqual(['a4', 'a5']);
});

it('leaves room for handshakes when all connections are in use', () => {
  const { table, closed, add } = tableOf(2);
  for (const peer of add('used', 2)) table.use(peer);
  add('new', UNUSED_CONNECTIONS_MIN + 1);
  expect(closed).toEqual(['new0']);
});

it('protects a limited number of probes', () => {
  const { table, closed, add } = tableOf(HEALTH_CONNECTIONS_MAX + 1);
  for (const peer of add('probe', HEALTH_CONNECTIONS_MAX + 1)) table.useForProbes(peer);
  add('new', UNUSED_CONNECTIONS_MIN + 1);
  expect(closed).toEqual(['probe0', 'new0']);
});
