/** Prometheus metrics of a node. Labels come from fixed sets: operations, result codes, event names of our own. */
import { SLOW_BATCH_MS } from '../../common/limits.ts';
import { byLabel, Counter, createRegistry, expose, Gauge, type Registry } from '../../common/metrics.ts';
import type { CoreEvent, CoreStats } from '../core/index.ts';
import type { StorageStats } from '../store/index.ts';

/** Figures read when somebody asks. */
export interface NodeStats extends CoreStats {
  readonly walBytes: number;
  readonly sessions: number;
  readonly peers: number;
  readonly controllerAttached: boolean;
}

/** By the name of a metric, the figure that it shows and its help. Ms are shown as seconds, and what is not known as NaN. */
type MetricTable<Stats> = Readonly<Record<string, readonly [keyof Stats & string, string]>>;

const NODE_METRICS: MetricTable<NodeStats> = {
  shared_reads_total: [
    'sharedReads',
    'Gets that were answered by what was read for another get of the same key.',
  ],
  scrub_bytes_total: ['scrubbedBytes', 'Bytes of rows that scrubs have read here.'],
  replicas: ['replicas', 'Replicas on this node.'],
  leaders: ['leaders', 'Partitions led by this node.'],
  open_requests: ['openRequests', 'Requests that wait for an answer.'],
  wal_bytes: ['walBytes', 'Bytes in all WAL segments.'],
  wal_durable_lsn: ['durableLsn', 'Last fsynced WAL record.'],
  sessions: ['sessions', 'Open client and router sessions.'],
  peers: ['peers', 'Nodes subscribed to this one.'],
  disk_full: ['diskFull', '1 while writes are refused for lack of space.'],
  move_limit_bytes_per_second: [
    'moveLimit',
    'What moves may use now, in each direction: less than their rate while timers run late.',
  ],
  hottest_key_share: ['hottestKeyShare', 'Of the operations here, the part that the hottest key has.'],
  hottest_partition_share: [
    'hottestPartitionShare',
    'Of the operations here, the part that the hottest partition has.',
  ],
  salted_keys: ['saltedKeys', 'Salted keys of the partitions led here.'],
  key_copies: ['keyCopies', 'Copies of salted keys of others that answer reads here.'],
  salted_writes_waiting: ['writesWaiting', 'Writes of salted keys that wait until no copy can answer.'],
  room_for_copies: ['roomForCopies', '0 while no copies of replicas are taken for lack of space.'],
  slowed_partitions: [
    'slowedPartitions',
    'Partitions led here whose writers are slowed down until a replica has caught up.',
  ],
  controller_attached: ['controllerAttached', '1 while a router is connected.'],
  expiry_lateness_seconds: [
    'expiryLatenessMs',
    'How far values that are due are behind their time, at the worst of the partitions led here.',
  ],
};

/** What is written how often, how much is on the disk, and how long writers waited. */
const STORAGE_METRICS: MetricTable<StorageStats> = {
  client_bytes_total: ['clientBytes', 'Keys and values of writes that took effect here.'],
  wal_written_bytes_total: ['walBytesWritten', 'Bytes written to the WAL.'],
  table_written_bytes_total: [
    'tableBytesWritten',
    'Bytes of tables that flushes and compactions wrote, to the MiB per level.',
  ],
  batches_total: ['batches', 'Batches that the store has taken.'],
  batch_bytes_total: ['batchBytes', 'Bytes of keys and values in these batches.'],
  slow_batches_total: ['slowBatches', `Batches that took over ${SLOW_BATCH_MS} ms.`],
  slow_batch_seconds_total: ['slowBatchMs', 'Time that these took.'],
  table_bytes: ['tableBytes', 'Bytes in the tables of LevelDB.'],
  level0_files: ['level0Files', 'Files in level 0: 8 slow writes, 12 stop them.'],
  write_amplification: ['writeAmplification', 'Bytes written to the WAL and to tables per byte of clients.'],
  space_amplification: ['spaceAmplification', 'Bytes in all tables per byte in those of the deepest level.'],
  views: ['views', 'Open read views, scrubs and outgoing snapshots.'],
  oldest_view_age_seconds: ['oldestViewMs', 'Age of the oldest open view; 0 without views.'],
  view_memory_bytes: ['viewMemoryBytes', 'Memory that is retained only for open views.'],
  view_disk_bytes: ['viewDiskBytes', 'Bytes of replaced tables that are retained only for open views.'],
  views_revoked_total: ['revokedViews', 'Views that were ended because views retained too much.'],
};

function exposeAll<Stats>(registry: Registry, table: MetricTable<Stats>, read: () => Stats): void {
  // They are read once for all metrics of a scrape, which are collected in one go.
  let stats: Stats | null = null;
  for (const [name, [field, help]] of Object.entries(table)) {
    expose(registry, `ringkeep_node_${name}`, help, () => {
      if (stats === null) queueMicrotask(() => (stats = null));
      stats ??= read();
      return Number(stats[field] ?? Number.NaN) / (field.endsWith('Ms') ? 1_000 : 1);
    });
  }
}

/** The registry of one node. */
export class NodeMetrics {
  readonly registry: Registry;
  readonly #events: Counter<'event'>;
  readonly #lost: Counter;
  readonly #scrubs: Counter<'result'>;
  readonly #scrubbedAt: Gauge<'result'>;

  constructor(
    nodeId: string,
    stats: () => NodeStats,
    storage: () => StorageStats,
    replies: ReadonlyMap<string, number>,
  ) {
    this.registry = createRegistry({ process: 'node', node: nodeId });
    const registers = [this.registry];
    const repliesHelp = 'Replies to requests by result: value, receipt, rows or an error code.';
    expose(this.registry, 'ringkeep_node_replies_total', repliesHelp, () => byLabel('result', replies), [
      'result',
    ]);
    this.#events = new Counter({
      name: 'ringkeep_node_events_total',
      help: 'Events of the replicas: leaderships, snapshots, damage.',
      labelNames: ['event'],
      registers,
    });
    this.#lost = new Counter({
      name: 'ringkeep_node_leader_writes_lost_total',
      help: 'Writes acknowledged at `leader` that a failover has truncated here.',
      registers,
    });
    this.#scrubs = new Counter({
      name: 'ringkeep_node_scrubs_total',
      help: 'Scrubs of partitions led here, by result.',
      labelNames: ['result'],
      registers,
    });
    this.#scrubbedAt = new Gauge({
      name: 'ringkeep_node_scrub_last_timestamp_seconds',
      help: 'When a scrub of a partition led here last had this result.',
      labelNames: ['result'],
      registers,
    });
    expose(
      this.registry,
      'ringkeep_node_copied_bytes_total',
      'Bytes that replicas were filled with, by this node and on it: rows of snapshots, entries of the log.',
      () => {
        const current = stats();
        return [
          [{ direction: 'sent', by: 'snapshot' }, current.sentBytes],
          [{ direction: 'received', by: 'snapshot' }, current.receivedBytes],
          [{ direction: 'sent', by: 'log' }, current.sentLogBytes],
          [{ direction: 'received', by: 'log' }, current.receivedLogBytes],
        ];
      },
      ['direction', 'by'],
    );
    exposeAll(this.registry, NODE_METRICS, stats);
    exposeAll(this.registry, STORAGE_METRICS, storage);
  }

  /** Counts an event of the core. */
  event(event: CoreEvent): void {
    this.#events.inc({ event: event.event });
    if (event.event === 'leader_writes_lost') this.#lost.inc(Number(event.lost));
    if (!event.event.startsWith('scrub_')) return;
    const result = String(event.result);
    this.#scrubs.inc({ result });
    this.#scrubbedAt.set({ result }, Date.now() / 1_000);
  }
}
