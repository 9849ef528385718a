/**
 * Decides whether an export reads a snapshot or the current state. The keys of a queue, a consumer group or a
 * collection refer to each other, and a message moves to another key at every step. An export that includes one of
 * them therefore takes a snapshot even without `--snapshot`. So does one of all keyspaces of a region, where a shared key has several rows.
 * INVARIANT: Only an export with `--snapshot` fails because of its snapshot. Any other continues without it.
 * INVARIANT: If any part of a managed keyspace was read without the snapshot, the export has a warning that names it.
 */

import { listKeyspaces } from '../../client/features/index.ts';
import type { RingkeepClient } from '../../client/index.ts';
import { messageWithoutCode, RingkeepError } from '../../common/errors.ts';
import { MANAGED_KINDS, type ManagedKind, managedIn, REGION_PREFIX } from '../../common/managed-keyspaces.ts';
import { describeManaged, omitUndefined } from '../shared/index.ts';
import { type ExportChunk, type ExportPosition, exportChunks, type PageSource } from './export-pages.ts';
import { exportSnapshotChunks } from './export-snapshot.ts';
import type { SinkFlags } from './export-writer.ts';

/**
 * How long an export waits to take or read a snapshot that the user has not asked for. Each try to take it pauses the
 * cluster's commits, and its reads do not fail over to another node.
 */
const OPTIONAL_SNAPSHOT_MS = 15_000;

const RISKS: Readonly<Record<ManagedKind, string>> = {
  queue: 'lack messages or have them twice',
  group: 'lack dead letters or have them twice',
  collection: 'have indexes that do not match the documents',
};

/** Why an export has no snapshot, and how the user can get one. */
interface Obstacle {
  readonly reason: string;
  readonly advice: string;
}

const DECLINED: Obstacle = { reason: 'of --no-snapshot', advice: 'omit --no-snapshot' };
const RESUMED: Obstacle = { reason: 'it was resumed', advice: 'repeat the export without --resume' };
const CREATED: Obstacle = {
  reason: 'it began before there was any queue, group or collection',
  advice: 'repeat the export',
};

function obstacleOf(error: RingkeepError): Obstacle {
  const reason = `the snapshot failed with ${error.code} (${messageWithoutCode(error)})`;
  if (error.code === 'PERMISSION_DENIED')
    return { reason, advice: 'export with the right administer on the cluster' };
  if (error.code === 'VERSION_MISMATCH') return { reason, advice: 'upgrade the cluster' };
  return { reason, advice: 'repeat the export; with --snapshot it fails instead of continuing' };
}

function failExport(error: RingkeepError): never {
  if (error.code !== 'VIEW_GONE') throw error;
  const advice = 'the export is incomplete, and repeating the command starts it over';
  throw new RingkeepError(error.code, `${messageWithoutCode(error)}; ${advice}`);
}

/** Reads one export, and records whether its queues, groups and collections are consistent. */
export class ExportReader {
  readonly #client: RingkeepClient;
  readonly #flags: SinkFlags;
  /** The managed keyspaces that the export includes, as far as they are known. */
  readonly #managed = new Set<string>();
  /** True if it includes the rows of all regions. */
  #hasShared = false;
  /** Null as long as all pages come from a snapshot. */
  #obstacle: Obstacle | null = null;

  constructor(client: RingkeepClient, flags: SinkFlags) {
    this.#client = client;
    this.#flags = flags;
  }

  /** Yields the chunks from `start` on. Rejects with the errors of a read, including CANCELLED after `interrupt`. */
  async *chunks(start: ExportPosition, interrupt?: AbortSignal): AsyncGenerator<ExportChunk> {
    const [client, flags] = [this.#client, this.#flags];
    const { requestTimeoutMs: timeoutMs } = client.context;
    if (flags.snapshot)
      return yield* exportSnapshotChunks(client, flags, { interrupt, timeoutMs, onFailure: failExport });
    const names = flags.allKeyspaces
      ? await listKeyspaces(client.context, omitUndefined({ signal: interrupt }))
      : [flags.keyspace];
    for (const name of names) this.#note(name);
    const obstacle = this.#obstacleAt(start);
    if (obstacle !== null) return yield* exportChunks(this.#currentState(obstacle), flags, start, interrupt);
    yield* exportSnapshotChunks(client, flags, {
      interrupt,
      timeoutMs: Math.min(timeoutMs, OPTIONAL_SNAPSHOT_MS),
      onFailure: (error) => this.#currentState(obstacleOf(error)),
    });
  }

  /** The warning for the finished export. Undefined if it needed no snapshot, or had one throughout. */
  get warning(): string | undefined {
    if (this.#obstacle === null || !this.#needsSnapshot) return undefined;
    const all = [...this.#managed].sort().map((keyspace) => managedIn(keyspace)!);
    const risks = MANAGED_KINDS.flatMap((kind) => {
      const names = all.filter((one) => one.kind === kind).map(({ name }) => name);
      return names.length === 0 ? [] : `${describeManaged(kind, names)} may ${RISKS[kind]}`;
    });
    if (this.#hasShared) risks.push('shared keyspaces may lack keys or have deleted ones');
    const { reason, advice } = this.#obstacle;
    return (
      `the export does not show one moment, because ${reason}. If programs wrote meanwhile, ${risks.join(', and ')}. ` +
      `Stop those programs during the export, or ${advice}`
    );
  }

  /** Returns why the export should take no snapshot, or null if it should take one. */
  #obstacleAt(start: ExportPosition): Obstacle | null {
    if (this.#flags.snapshot === false) return DECLINED;
    if (start.rows > 0) return RESUMED;
    return this.#needsSnapshot ? null : CREATED;
  }

  get #needsSnapshot(): boolean {
    return this.#managed.size > 0 || this.#hasShared;
  }

  #note(keyspace: string): void {
    if (managedIn(keyspace) !== null) this.#managed.add(keyspace);
    if (this.#flags.allKeyspaces && keyspace.startsWith(REGION_PREFIX)) this.#hasShared = true;
  }

  /** Returns a source that reads without a snapshot, and notes the managed keyspaces that it meets. */
  #currentState(obstacle: Obstacle): PageSource {
    this.#obstacle = obstacle;
    return { context: this.#client.context, pages: (request) => this.#currentPages(request) };
  }

  async *#currentPages(request: Parameters<PageSource['pages']>[0]): ReturnType<PageSource['pages']> {
    let last = '';
    for await (const page of this.#client.pages(request)) {
      for (const { keyspace } of page.rows) {
        if (keyspace !== last) this.#note(keyspace);
        last = keyspace;
      }
      yield page;
    }
  }
}
