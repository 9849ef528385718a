/**
 * Restores a state into a cluster, in two steps. Planning reads everything that the restore needs and looks at the
 * cluster, without changing it. Running writes the keys, and then their idempotency records.
 * INVARIANT: nothing is written if a needed file is damaged, or if the cluster cannot hold a key or value.
 * INVARIANT: keys that exist in the cluster change only if the caller has chosen `overwrite` or `clean`.
 */

import type { Keyspace, RingkeepClient } from '../../client/index.ts';
import { listKeyspaces } from '../../client/scans/index.ts';
import { scanStoredKeys } from '../../client/stored-values/index.ts';
import { RingkeepError } from '../../common/errors.ts';
import { KEY_BYTES_MAX, RESTORE_VERSION_MARGIN } from '../../common/limits.ts';
import { escapeText, keyText } from '../../common/text/text.ts';
import { ClusterReader } from '../capture/index.ts';
import { forEachPartition, Throttle } from '../pacing/index.ts';
import { type LoadCounts, Loader } from './loader.ts';
import { RecordRestore } from './records.ts';
import { type Destination, type Selection, splitName } from './selection.ts';
import type { RestoredState } from './state.ts';

/**
 * The treatment of existing keys in the restore's destination: `keep` leaves them as they are, `overwrite`
 * replaces those that the backup has too, and `clean` deletes them all first.
 */
export type ExistingKeys = 'keep' | 'overwrite' | 'clean';

/** The number and size of the keys that a restore has to write to one keyspace. */
export interface KeyspaceSurvey {
  readonly keyspace: string;
  keys: number;
  bytes: number;
}

/** The plan of a restore, from a survey of the backup and the cluster. */
export interface RestorePlan {
  /** Sorted by name. */
  readonly keyspaces: readonly KeyspaceSurvey[];
  /** The number of keys that are left out because they have expired. */
  readonly expired: number;
  /** The destinations that have keys in the cluster. For `clean`, also the keyspaces that the backup lacks. */
  readonly occupied: readonly Destination[];
  /** The keyspaces with the idempotency key of a later write that `overwrite` or `clean` may undo in part. Sorted. */
  readonly uncertain: readonly string[];
  /**
   * How versions, and with them fencing tokens, relate to those of the backup. They `continue` in the same cluster and in
   * one whose versions are already far higher, are `raised` in another one that is empty, and may be `lower` otherwise.
   */
  readonly versions: 'continue' | 'raised' | 'lower';
}

/** The options of a `Restore`. */
export interface RestoreOptions {
  readonly selection: Selection;
  /** Without it, the restore must not run if a destination is occupied. */
  readonly existing?: ExistingKeys | undefined;
  /** True if the caller accepts such writes as `uncertain` lists. The plan then lists none. */
  readonly allowsPartialUndo?: boolean | undefined;
  readonly bytesPerSecond?: number | undefined;
}

function describeKey(name: string): string {
  return escapeText(keyText(splitName(name).key));
}

/** One restore of a state through a connected client. */
export class Restore {
  readonly #client: RingkeepClient;
  readonly #state: RestoredState;
  readonly #options: RestoreOptions;
  readonly #loader: Loader;
  readonly #records: RecordRestore;
  /** The number of keys that planning has read. */
  surveyed = 0;

  constructor(client: RingkeepClient, state: RestoredState, options: RestoreOptions) {
    this.#client = client;
    this.#state = state;
    this.#options = options;
    const throttle = new Throttle(options.bytesPerSecond);
    this.#loader = new Loader(client, options.selection, throttle, options.existing === 'keep');
    this.#records = new RecordRestore(client, state, options.selection, throttle);
  }

  get counts(): Readonly<LoadCounts> {
    return this.#loader.counts;
  }

  #keyspace(name: string): Pick<Keyspace, 'context'> {
    return name === '' ? this.#client : this.#client.keyspace(name);
  }

  /**
   * Reads the whole state and the cluster.
   * @throws DamagedFileError, or RingkeepError KEY_TOO_LARGE, VALUE_TOO_LARGE or PERMISSION_DENIED, or the errors of a temporary file
   */
  async plan(): Promise<RestorePlan> {
    const { selection, existing } = this.#options;
    const { keyspaces, expired } = await this.#survey();
    const used = await listKeyspaces(this.#client.context, {});
    const restored = new Set(keyspaces.map(({ keyspace }) => keyspace));
    const inUse = used
      .filter((name) => !selection.spares(name))
      .filter((name) => existing === 'clean' || restored.has(name))
      .map((keyspace) => ({ keyspace, prefix: '' }));
    const occupied = selection.destination === null ? inUse : await this.#ifOccupied(selection.destination);
    return {
      keyspaces,
      expired,
      occupied,
      uncertain: await this.#planRecords(used, occupied),
      versions: await this.#planVersions(used.length === 0),
    };
  }

  async #planRecords(used: readonly string[], occupied: readonly Destination[]): Promise<string[]> {
    const { selection, existing, allowsPartialUndo } = this.#options;
    const undoes = existing === 'clean' || (existing === 'overwrite' && occupied.length > 0);
    const mixed = await this.#records.plan(undoes ? existing : null, occupied);
    if (existing === 'keep') await this.#records.checkComparison();
    if (!undoes || allowsPartialUndo) return [];
    // A transaction can write to any keyspace, so only the deletion of all keys is sure to undo it whole.
    const all = used.filter((name) => !selection.spares(name));
    const emptied = new Set(occupied.filter(({ prefix }) => prefix === '').map(({ keyspace }) => keyspace));
    const isCertain =
      occupied.length === 0 || (existing === 'clean' && all.every((name) => emptied.has(name)));
    const marked = isCertain ? [] : await this.#records.findLaterTransactions(all);
    return [...new Set([...mixed, ...marked])].sort();
  }

  /** The version above which the backed-up cluster is taken to have issued none, even after the backup. */
  get #safeVersion(): number {
    return this.#state.highestIndex + RESTORE_VERSION_MARGIN;
  }

  async #planVersions(isEmpty: boolean): Promise<RestorePlan['versions']> {
    const { context } = this.#client;
    if (this.#state.point.backup.clusterId === context.cluster.clusterId) return 'continue';
    if (isEmpty && this.#options.selection.isEverything) return 'raised';
    try {
      // An earlier restore, such as an interrupted run of this one, may have raised the versions.
      const ends = await new ClusterReader(context).logEnds({ timeoutMs: context.requestTimeoutMs });
      return ends.every(({ index }) => index >= this.#safeVersion) ? 'continue' : 'lower';
    } catch (error) {
      // Restoring a keyspace needs no administrator.
      if (error instanceof RingkeepError && error.code === 'PERMISSION_DENIED') return 'lower';
      throw error;
    }
  }

  async #ifOccupied(destination: Destination): Promise<Destination[]> {
    const { context } = this.#keyspace(destination.keyspace);
    for await (const _ of scanStoredKeys(context, destination.prefix, { limit: 1 })) return [destination];
    return [];
  }

  async #survey(): Promise<Pick<RestorePlan, 'keyspaces' | 'expired'>> {
    const { selection } = this.#options;
    const surveys = new Map<string, KeyspaceSurvey>();
    let expired = 0;
    await forEachPartition(this.#state.partitions, undefined, async (partition) => {
      for await (const rows of this.#state.rows(partition)) {
        const now = Date.now();
        this.surveyed += rows.length;
        for (const { name, value, expiresAt } of rows) {
          if (expiresAt !== 0 && expiresAt <= now) {
            expired++;
            continue;
          }
          this.#records.noteKey(name);
          const keyspace = selection.keyspaceOf(name);
          const survey = surveys.get(keyspace) ?? { keyspace, keys: 0, bytes: 0 };
          if (survey.keys++ === 0) surveys.set(keyspace, survey);
          const keyBytes = selection.keyOf(name).length;
          survey.bytes += keyBytes + value.length;
          this.#checkSize(name, keyBytes, value.length);
        }
      }
    });
    return { keyspaces: [...surveys.values()].sort((a, b) => (a.keyspace < b.keyspace ? -1 : 1)), expired };
  }

  #checkSize(name: string, keyBytes: number, valueBytes: number): void {
    const { valueBytesMax } = this.#client.context.cluster;
    if (keyBytes < 1 || keyBytes > KEY_BYTES_MAX) {
      const text = `with the new prefix, the key ${describeKey(name)} would have ${keyBytes} bytes; 1 to ${KEY_BYTES_MAX} are allowed`;
      throw new RingkeepError('KEY_TOO_LARGE', text);
    }
    if (valueBytes > valueBytesMax) {
      const text = `the value of ${describeKey(name)} has ${valueBytes} bytes, and the cluster accepts ${valueBytesMax}; start it with a larger --value-bytes-max`;
      throw new RingkeepError('VALUE_TOO_LARGE', text);
    }
  }

  /** Carries out a plan. It is not atomic: after a failure, the cluster has some of the keys. */
  async run({ occupied, versions }: RestorePlan, signal?: AbortSignal): Promise<void> {
    const { existing } = this.#options;
    if (versions === 'raised') await this.#client.admin.raiseVersions(this.#safeVersion);
    await this.#records.deleteUndone(signal);
    if (existing === 'clean')
      for (const destination of occupied) await this.#loader.clear(destination, signal);
    await this.#records.clear(signal);
    const [loading] = await Promise.allSettled([
      forEachPartition(this.#state.partitions, signal, async (partition, stopped) => {
        for await (const rows of this.#state.rows(partition)) await this.#loader.write(rows, stopped);
      }),
    ]);
    const failure = await this.#loader.settle();
    if (loading.status === 'rejected') throw loading.reason;
    if (failure !== undefined) throw failure;
    await this.#records.write(existing === 'keep', signal);
  }
}
