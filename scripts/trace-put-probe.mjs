/** Loaded into each process by trace-put.mjs: counts calls, and at SIGUSR2 writes those since the last time to a file. */
import { renameSync, writeFileSync } from 'node:fs';
import { Session } from 'node:inspector/promises';
import { join } from 'node:path';

const inspector = new Session();
inspector.connect();
await inspector.post('Profiler.enable');
await inspector.post('Profiler.startPreciseCoverage', { callCount: true });

process.on('SIGUSR2', async () => {
  const { result } = await inspector.post('Profiler.takePreciseCoverage');
  const path = join(process.env.RINGKEEP_TRACE_FOLDER, `${process.pid}.json`);
  writeFileSync(`${path}.part`, JSON.stringify(result));
  renameSync(`${path}.part`, path);
});
