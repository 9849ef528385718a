import { expect, it } from 'vitest';
import { difference } from './difference.ts';

async function* pagesOf(...pages: string[][]): AsyncGenerator<{ name: string }[]> {
  for (const names of pages) yield names.map((name) => ({ name }));
}

it('holds one batch at a time, and reads only the partitions of its rows', async () => {
  const events: unknown[] = [];
  const others = {
    partitionOf: (name: string) => Number(name[0]),
    read(partition: number) {
      events.push(partition);
      return pagesOf([`${partition}a`]);
    },
  };
  for await (const rows of difference(pagesOf(['0a', '0b'], ['1a'], ['3a'], ['5b']), others, 2))
    events.push(rows.map(({ name }) => name));
  expect(events).toEqual([0, ['0b'], 1, 3, 5, ['5b']]);
});
