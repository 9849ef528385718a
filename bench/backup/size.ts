/**
 * Measures the backup commands on one cluster, first with a tenth of the data and then with all of it. At the
 * full size it also measures `export`, `import`, and an incremental backup whose changes are in the archive.
 * INVARIANT: the part fails unless each restored cluster has exactly the records of the original.
 */
import { mkdtempSync, readdirSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { connect, type Keyspace } from '#src/client/index.ts';
import { type ClusterUnderTest, spawnCluster } from '../servers/cluster.ts';
import { measureIdle } from '../servers/idle.ts';
import { readProcessStats } from '../servers/sampler.ts';
import type { Measurement, Metric, Ratio, SectionContext } from '../study/index.ts';
import type { Commands } from './commands.ts';
import { changeRecords, checkRecords, type DataSet, loadRecords, type Order } from './records.ts';

/** The flags of the part `size`. */
export interface SizeFlags {
  readonly megabytes: number;
  readonly valueSize: number;
  readonly nodes: number;
  readonly quick: boolean;
}

/** The commands that run at both sizes. */
const BACKUP_STEPS = ['create', 'incremental', 'verify', 'restore'] as const;
/** The commands in the order in which they run at the full size. */
const STEPS = ['create', 'export', 'incremental', 'verify', 'restore', 'import', 'archived'] as const;
type Step = (typeof STEPS)[number];

const METRICS: readonly Metric[] = [
  { key: 'seconds', label: 'seconds' },
  { key: 'cpuSeconds', label: 'CPU of the command, s' },
  { key: 'serverCpuSeconds', label: 'CPU of the servers, s' },
  { key: 'peakMiB', label: 'peak RSS, MiB' },
  { key: 'storedMB', label: 'stored, MB' },
];

const RATIOS: readonly Ratio[] = (
  [
    ['time', 'seconds', 'create', 'export'],
    ['time', 'seconds', 'restore', 'import'],
    ['size', 'storedMB', 'incremental', 'create'],
    ['CPU', 'cpuSeconds', 'archived', 'create'],
  ] as const
).map(([quantity, metric, numerator, denominator]) => ({
  name: `${numerator}_vs_${denominator}`,
  label: `${quantity} of ${numerator} / ${denominator}`,
  metric,
  numerator,
  denominator,
}));

/** A cluster is idle below this percentage of one core. The study waits a limited time for that. */
const IDLE_PERCENT = 25;
const IDLE_WINDOW = { settleSeconds: 0, seconds: 0.5 };
const IDLE_WINDOWS_MAX = 40;
const REQUEST_TIMEOUT_MS = 60_000;
const POLL_MS = 100;
const KEYSPACE = 'orders';

/** A running cluster, and the keyspace of its records. */
interface Site {
  readonly cluster: ClusterUnderTest;
  readonly store: Keyspace<Order>;
}

function cpuSecondsOf(cluster: ClusterUnderTest): number {
  const times = cluster.servers().map(({ pid }) => readProcessStats(pid!)?.cpuMs ?? Number.NaN);
  return times.reduce((sum, ms) => sum + ms, 0) / 1_000;
}

class SizePart {
  readonly #flags: SizeFlags;
  readonly #context: SectionContext;
  readonly #commands: Commands;

  constructor(flags: SizeFlags, context: SectionContext, commands: Commands) {
    this.#flags = flags;
    this.#context = context;
    this.#commands = commands;
  }

  /** Runs `work` on a new cluster, and then deletes the cluster. */
  async withCluster<T>(work: (site: Site) => Promise<T>): Promise<T> {
    const directory = mkdtempSync(join(this.#context.directory, 'cluster-'));
    const cluster = await spawnCluster({ nodes: this.#flags.nodes }, this.#context.stopped, directory);
    const client = connect(cluster.url, { mode: 'direct', requestTimeoutMs: REQUEST_TIMEOUT_MS });
    try {
      await cluster.waitUntilHealthy();
      return await work({ cluster, store: client.keyspace<Order>(KEYSPACE, { codec: 'json' }) });
    } finally {
      await client.close();
      await cluster.stop();
      rmSync(directory, { recursive: true, force: true, maxRetries: 3 });
    }
  }

  /** Waits for the compactions that earlier steps have caused. Resolves with a note if they go on. */
  async #waitUntilIdle(cluster: ClusterUnderTest): Promise<string[]> {
    if (this.#flags.quick) return [];
    for (let window = 0; window < IDLE_WINDOWS_MAX; window += 1) {
      const percent = await measureIdle(cluster.servers(), IDLE_WINDOW, this.#context.stopped);
      if (percent === null || percent < IDLE_PERCENT) return [];
    }
    return ['the servers were still busy when the command started'];
  }

  async #time({ cluster }: Site, args: readonly string[]): Promise<Measurement> {
    const notes = await this.#waitUntilIdle(cluster);
    const before = cpuSecondsOf(cluster);
    const { stdout, ...usage } = await this.#commands.run([...args, '--json']);
    const { addedBytes } = JSON.parse(stdout || '{}') as { addedBytes?: number };
    const stored = addedBytes !== undefined && { storedMB: addedBytes / 1e6 };
    return { values: { ...usage, serverCpuSeconds: cpuSecondsOf(cluster) - before, ...stored }, notes };
  }

  /** Runs the service, and measures `create` once the archive has the changes since the service's first backup. */
  #withArchive(
    source: Site,
    dataSet: DataSet,
    target: string,
    create: () => Promise<Measurement>,
  ): Promise<Measurement> {
    const list = (folder: string): string[] =>
      readdirSync(join(target, folder)).filter((name) => /^\d/.test(name));
    const backups = list('backups').length;
    const args = ['backup', 'run', '--to', target, '--verify-every', 'off', '--url', source.cluster.url];
    return this.#commands.withService(args, async (checkService) => {
      const waitFor = async (isDone: () => boolean): Promise<void> => {
        while (!isDone())
          await delay(POLL_MS, undefined, { signal: this.#context.stopped }).then(checkService);
      };
      await waitFor(() => list('backups').length > backups);
      await changeRecords(source.store, dataSet);
      const changedAt = Date.now();
      await waitFor(() => list('archive').some((name) => Number.parseInt(name, 10) > changedAt));
      return create();
    });
  }

  /** Measures the steps on a cluster that has the records. */
  async measure(name: string, source: Site, dataSet: DataSet, steps: readonly Step[]): Promise<void> {
    const files = mkdtempSync(join(this.#context.directory, 'files-'));
    const [target, exported] = [join(files, 'backups'), join(files, 'export.jsonl')];
    const timeOn = (site: Site, ...args: string[]) => this.#time(site, [...args, '--url', site.cluster.url]);
    const create = () => timeOn(source, 'backup', 'create', '--to', target);
    const measures: Record<Step, () => Promise<Measurement>> = {
      create,
      export: () => timeOn(source, 'export', exported, '--all-keyspaces'),
      incremental: () => changeRecords(source.store, dataSet).then(create),
      archived: () => this.#withArchive(source, dataSet, target, create),
      verify: () => this.#time(source, ['backup', 'verify', '--from', target]),
      restore: () =>
        this.withCluster(async (site) => {
          const measurement = await timeOn(site, 'backup', 'restore', '--from', target, '--yes');
          await checkRecords(site.store, dataSet);
          this.#context.log(`  the restored cluster has all ${dataSet.records} records`);
          return measurement;
        }),
      import: () => this.withCluster((site) => timeOn(site, 'import', exported)),
    };
    await this.#context.runSection({
      name,
      description: `${dataSet.records} records of ${dataSet.valueBytes} bytes; nodes: ${this.#flags.nodes}`,
      tables: [{ title: 'command', metrics: METRICS }],
      ratios: RATIOS,
      cases: steps.map((step) => ({ name: step })),
      measure: (step) => measures[step.name](),
    });
    rmSync(files, { recursive: true });
  }
}

/** Measures the part `size`. */
export function measureSize(flags: SizeFlags, context: SectionContext, commands: Commands): Promise<void> {
  const part = new SizePart(flags, context, commands);
  const valueBytes = flags.valueSize;
  const records = Math.ceil((flags.megabytes * 1e6) / valueBytes);
  return part.withCluster(async (source) => {
    const grow = async (from: number, to: number): Promise<DataSet> => {
      context.log(`loading ${to - from} records`);
      const dataSet = { records: to, valueBytes };
      await loadRecords(source.store, dataSet, from);
      // The first read after loading costs the nodes twice as much as later ones, whichever command makes it.
      await commands.run([
        'scan',
        '--count',
        '--keyspace',
        KEYSPACE,
        '--url',
        source.cluster.url,
        '--timeout',
        `${REQUEST_TIMEOUT_MS}`,
      ]);
      return dataSet;
    };
    const tenth = Math.ceil(records / 10);
    await part.measure('a tenth of the size', source, await grow(0, tenth), BACKUP_STEPS);
    await part.measure('full size', source, await grow(tenth, records), STEPS);
  });
}
