/** `npm run bench:testing`: what `ringkeep/testing`, as it is built, costs a test. Medians of 20; exit status 1 if a bound is missed. */
import { execFileSync } from 'node:child_process';
import type * as Testing from '#src/testing/index.ts';

const ENTRY = 'ringkeep/testing';
const RUNS = 20;
const KEYS = 1_000;
const { startCluster }: typeof Testing = await import(ENTRY);

async function msOf(work: () => unknown): Promise<number> {
  const began = performance.now();
  await work();
  return performance.now() - began;
}

function tell(what: string, times: readonly number[], boundMs: number | null): void {
  const sorted = times.toSorted((a, b) => a - b);
  const median = sorted[RUNS / 2]!;
  const isMissed = boundMs !== null && median > boundMs;
  if (isMissed) process.exitCode = 1;
  const bound = boundMs === null ? '' : `, bound ${boundMs}${isMissed ? ': MISSED' : ''}`;
  process.stdout.write(
    `${what.padEnd(48)}${median.toFixed(1).padStart(6)} ms  (slowest ${sorted.at(-1)!.toFixed(0)}${bound})\n`,
  );
}

async function measureImport(): Promise<void> {
  const run = (...args: string[]) =>
    msOf(() => execFileSync(process.execPath, args, { cwd: import.meta.dirname }));
  const times: number[] = [];
  while (times.length < RUNS)
    times.push((await run('--input-type=module', '-e', `import '${ENTRY}'`)) - (await run('-e', '0')));
  tell('import, beyond `node -e 0`', times, 250);
}

async function measureCluster(nodes: number, storage: 'memory' | 'disk'): Promise<void> {
  const times: Record<'start' | 'clear' | 'close', number[]> = { start: [], clear: [], close: [] };
  for (let run = 0; run < RUNS; run++) {
    const began = performance.now();
    const cluster = await startCluster({ nodes, storage });
    const db = cluster.connect();
    await db.put('first', 1, { ack: 'quorum' });
    times.start.push(performance.now() - began);
    await Promise.all(Array.from({ length: KEYS }, (_, at) => db.put(`key:${at}`, at)));
    times.clear.push(await msOf(() => cluster.clear()));
    if ((await db.count()) > 0) throw new Error('clear() has left keys');
    times.close.push(await msOf(() => cluster.close()));
  }
  const name = `${storage}, ${nodes} ${nodes === 1 ? 'node' : 'nodes'}`;
  const bound = (ms: number) => (storage === 'memory' ? ms : null);
  tell(`${name}: start to the first quorum put`, times.start, bound(nodes === 1 ? 150 : 300));
  tell(`${name}: clear() with ${KEYS} keys`, times.clear, bound(10));
  tell(`${name}: close()`, times.close, bound(50));
}

for (const storage of ['memory', 'disk'] as const)
  for (const nodes of [1, 3]) await measureCluster(nodes, storage);
await measureImport();
