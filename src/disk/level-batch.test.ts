import { MemoryLevel } from 'memory-level';
import { expect, it } from 'vitest';
import { RowBatch } from '../common/row-batch.ts';
import { LevelBatchWriter } from './level-batch.ts';
import type { LevelDatabase } from './leveldb.ts';

it('fails, and does not drop rows silently, if the batch of the library takes them through other methods', async () => {
  const database = new MemoryLevel();
  await database.open();
  const writer = new LevelBatchWriter(database as unknown as LevelDatabase);
  const batch = RowBatch.of([{ key: Buffer.of(1), value: Buffer.of(2) }]);
  await expect(writer.write([batch])).rejects.toThrow('classic-level');
});
