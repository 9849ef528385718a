/** Keeps the file of `standby rejoin --lost` in memory, and imports it with the code of `ringkeep import`. */
import { createWriter } from '../../../src/cli/import-export/import.ts';
import type { RingkeepClient } from '../../../src/client/index.ts';
import type { LostWrite } from '../../../src/link/index.ts';
import { NO_PROGRESS } from '../../../src/tools/import-export/checkpoint.ts';
import { lostLine } from '../../../src/tools/import-export/export-row.ts';
import { openReader } from '../../../src/tools/import-export/formats.ts';
import { ImportRun } from '../../../src/tools/import-export/run.ts';

/** Imports lost writes, without a checkpoint. Rejects with RingkeepError. */
export async function importLostWrites(db: RingkeepClient, writes: readonly LostWrite[]): Promise<void> {
  async function* read(): AsyncGenerator<Buffer> {
    yield Buffer.from(writes.map((write) => `${lostLine(write)}\n`).join(''));
  }
  const reader = await openReader(read(), { codec: 'json' });
  const input = { ...reader, name: 'lost.jsonl', size: null, bytesRead: () => 0, close() {} };
  const flags = { concurrency: 8, maxErrors: 0, resume: false, warn() {} };
  const reporter = { showProgress: () => () => {}, badLine() {}, summary: async () => {} };
  await db.ready();
  const start = { input, done: NO_PROGRESS, checkpoint: null };
  await new ImportRun(createWriter(db, {}), db.context, start, flags, reporter).run();
}
