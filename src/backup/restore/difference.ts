/** Compares the rows of a cluster with those of a backup in bounded memory, whatever the partitions of each. */
import type { BackupRow } from '../../wire/protocol/index.ts';
import { ChangeSorter, deletionOf, mergeRows } from '../files/index.ts';
import { forEachPartition } from '../pacing/index.ts';

/** Rows that are read one partition at a time. */
export interface PartitionedRows {
  partitionOf(name: string): number;
  read(partition: number): AsyncIterable<readonly Pick<BackupRow, 'name'>[]>;
}

/**
 * Yields the rows whose names `others` lacks, in sorted batches. It reads only the partitions that can have them, and each
 * of those once. `sortBytes` is the memory for sorting. Rejects like `ChangeSorter.spillIfFull`.
 */
export async function* difference(
  pages: AsyncIterable<readonly BackupRow[]>,
  others: PartitionedRows,
  sortBytes?: number,
): AsyncGenerator<BackupRow[]> {
  const sorter = new ChangeSorter({ bytesMax: sortBytes });
  try {
    const partitions = new Set<number>();
    for await (const rows of pages) {
      for (const row of rows) {
        partitions.add(others.partitionOf(row.name));
        // A merge keeps only puts, and the nodes may have omitted the value.
        sorter.add(0, { ...row, kind: 'put' });
      }
      await sorter.spillIfFull();
    }
    await forEachPartition([...partitions], undefined, async (partition) => {
      for await (const rows of others.read(partition)) {
        for (const { name } of rows) sorter.add(0, deletionOf(name));
        await sorter.spillIfFull();
      }
    });
    await sorter.finish();
    yield* mergeRows(sorter.sources(0));
  } finally {
    await sorter.close();
  }
}
