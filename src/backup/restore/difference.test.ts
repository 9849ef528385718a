import { expect, it } from 'vitest';
import type { BackupRow } from '../../wire/protocol/index.ts';
import { deletionOf } from '../files/index.ts';
import { difference } from './difference.ts';

async function* pagesOf(...pages: string[][]): AsyncGenerator<BackupRow[]> {
  for (const names of pages)
    yield names.map((name) => ({ ...deletionOf(name), kind: 'put', value: Buffer.from(`of ${name}`) }));
}

it.each([1, undefined])(
  'reads only the partitions of its rows, and each once, with %s bytes',
  async (sortBytes) => {
    const partitions: number[] = [];
    const others = {
      partitionOf: (name: string) => Number(name[0]),
      read(partition: number) {
        partitions.push(partition);
        return pagesOf([`${partition}a`], [`${partition}z`]);
      },
    };
    const pages = pagesOf(['0a', '5b'], ['1a'], ['3a'], ['0b']);
    const rows = (await Array.fromAsync(difference(pages, others, sortBytes))).flat();
    expect(rows.map(({ value }) => String(value))).toEqual(['of 0b', 'of 5b']);
    expect(partitions.sort()).toEqual([0, 1, 3, 5]);
  },
);
