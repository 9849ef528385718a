/** Compares the rows of a cluster with those of a backup in bounded memory, whatever the partitions of each. */
import { forEachPartition } from '../pacing/index.ts';

/** The most rows that are held at a time. */
const BATCH_ROWS_MAX = 2 ** 19;

interface Named {
  readonly name: string;
}

/** Rows that are read one partition at a time. */
export interface PartitionedRows {
  partitionOf(name: string): number;
  read(partition: number): AsyncIterable<readonly Named[]>;
}

/** Yields the rows whose names `others` lacks, in batches. For each batch it reads only the partitions that can have them. */
export async function* difference<T extends Named>(
  pages: AsyncIterable<readonly T[]>,
  others: PartitionedRows,
  rowsMax: number = BATCH_ROWS_MAX,
): AsyncGenerator<T[]> {
  const batch = new Map<string, T>();
  async function* flush(): AsyncGenerator<T[]> {
    const partitions = new Set(batch.keys().map((name) => others.partitionOf(name)));
    await forEachPartition([...partitions], undefined, async (partition) => {
      for await (const rows of others.read(partition)) for (const { name } of rows) batch.delete(name);
    });
    if (batch.size > 0) yield [...batch.values()];
    batch.clear();
  }
  for await (const rows of pages) {
    for (const row of rows) batch.set(row.name, row);
    if (batch.size >= rowsMax) yield* flush();
  }
  yield* flush();
}
