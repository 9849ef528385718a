/**
 * Reads and writes the cluster for an import of lost writes. The cluster itself records which transactions it has imported,
 * because a checkpoint file can lag behind. The keyspace `@imports` has one *receipt* for each commit:
 *
 *   ["PROMOTION","KEYSPACE"]N    a JSON list of transaction ids; KEYSPACE is that of `--keyspace`, or null
 *
 * INVARIANT: a commit holds whole lost transactions and their receipt. Only one that is at the limits lacks the receipt,
 * which then follows it.
 */
import { CODEC_TAGS, type StoredEntry } from '../client/calls/index.ts';
import type { KeyspaceContext } from '../client/context/index.ts';
import type { Ack } from '../client/index.ts';
import { getStored, scanStored } from '../client/stored-values/index.ts';
import { type Attempt, runToCommit } from '../client/transactions/index.ts';
import { asBuffer } from '../common/bytes/bytes.ts';
import { ownerOf } from '../common/cluster/partition-map.ts';
import { RingkeepError } from '../common/errors.ts';
import { LOST_RECEIPT_MS, TTL_MS_MAX } from '../common/limits.ts';
import { decodePosition, POSITION_KEY, STANDBY_KEYSPACE } from '../common/links/link-position.ts';
import { promotionId } from '../common/links/lost-origin.ts';
import type { TransactionItem } from '../wire/protocol/index.ts';
import { deleteIfExpired, type Row } from './export-row.ts';
import type { Present } from './lost-rules.ts';

const RECEIPTS_KEYSPACE = '@imports';

/** Converts a key's entry to what the rules need to know of it, or to null if the key is absent. */
export type Dating = (key: Uint8Array, entry: StoredEntry) => Present | null;

/** Resolves with the ends of the cluster's logs at its last promotion. Null if they are unknown, or that was not `promotion`. */
async function readCut(context: KeyspaceContext, promotion?: string): Promise<readonly number[] | null> {
  try {
    const { found, value } = await getStored({ ...context, name: STANDBY_KEYSPACE }, POSITION_KEY, {});
    const position = found ? decodePosition(value) : null;
    const { term = 0, start, shift } = position?.promotion ?? {};
    if (position === null || !start || start.source !== context.cluster.clusterId) return null;
    const isThisOne = promotion === undefined || promotion === promotionId(position.source, term);
    return isThisOne ? (shift?.ends ?? start.indexes) : null;
  } catch (error) {
    if (error instanceof RingkeepError && error.code === 'PERMISSION_DENIED') return null;
    throw error;
  }
}

/** Resolves with the `Dating` for a promotion, or for the cluster's last one. If that is unknown, every value may be new. */
export async function readDating(context: KeyspaceContext, promotion?: string): Promise<Dating> {
  const cut = await readCut(context, promotion);
  const map = cut && { basePartitions: context.cluster.basePartitions, partitions: cut.length };
  return (key, { found, value, codec, expiresAt, version }) => {
    // A salted counter has the version 0.
    const mayBeNew = map === null || version === 0 || version > cut![ownerOf(key, map)]!;
    return found ? { value, codec, expiresAt, mayBeNew } : null;
  };
}

/** Returns the item that applies a lost write to `keyspace`. */
export function itemOf(lost: Row, keyspace: string, now: number): TransactionItem {
  const { key, value, codec, expiresAt, lost: kind } = deleteIfExpired(lost, now);
  if (kind === 'delete') return { keyspace, key, operation: 'delete', delete: {} };
  const ttlMs = expiresAt === 0 ? 0 : Math.min(expiresAt - now, TTL_MS_MAX);
  return { keyspace, key, operation: 'put', put: { codec, value, ttlMs } };
}

/** Runs a transaction, at the level `quorum` unless `ack` is `all`. */
export function commit<R>(
  context: KeyspaceContext,
  ack: Ack | undefined,
  body: (attempt: Attempt) => Promise<R>,
): Promise<R> {
  return runToCommit(context, body, { ack: ack === 'leader' ? 'quorum' : ack });
}

/** The receipts of the imports of one promotion's lost writes. */
export class Receipts {
  readonly #context: KeyspaceContext;
  readonly #prefix: string;
  #next = 0;

  private constructor(context: KeyspaceContext, prefix: string) {
    this.#context = context;
    this.#prefix = prefix;
  }

  /** Reads the receipts, and passes the ids of the transactions in each to `onImported`. Rejects like a scan. */
  static async read(
    context: KeyspaceContext,
    promotion: string,
    toKeyspace: string | undefined,
    onImported: (ids: readonly string[]) => void,
  ): Promise<Receipts> {
    const prefix = JSON.stringify([promotion, toKeyspace ?? null]);
    const receipts = new Receipts(context, prefix);
    for await (const { key, value } of scanStored({ ...context, name: RECEIPTS_KEYSPACE }, prefix, {})) {
      receipts.#next = Math.max(receipts.#next, Number(String(key).slice(prefix.length)) + 1);
      onImported(JSON.parse(asBuffer(value.value).toString()));
    }
    return receipts;
  }

  /**
   * Commits the writes of `body` with a receipt for the ids with which it resolves. It runs again after a conflict.
   * @throws RingkeepError CONFLICT if another import has written that receipt, and the errors of a transaction
   */
  async commit(ack: Ack | undefined, body: (attempt: Attempt) => Promise<readonly string[]>): Promise<void> {
    const key = Buffer.from(this.#prefix + this.#next);
    let late: TransactionItem | null = null;
    const count = await commit(this.#context, ack, async (attempt) => {
      late = null;
      if ((await attempt.get(RECEIPTS_KEYSPACE, key)).found)
        throw new RingkeepError(
          'CONFLICT',
          'another import of these lost writes is running; repeat this one after it',
        );
      const ids = await body(attempt);
      if (ids.length === 0) return 0;
      const put = { codec: CODEC_TAGS.json, value: Buffer.from(JSON.stringify(ids)), ttlMs: LOST_RECEIPT_MS };
      const receipt: TransactionItem = { keyspace: RECEIPTS_KEYSPACE, key, operation: 'put', put };
      try {
        attempt.write(receipt);
      } catch (error) {
        if (!(error instanceof RingkeepError) || error.code !== 'BATCH_TOO_LARGE') throw error;
        late = receipt;
      }
      return ids.length;
    });
    if (late !== null) await commit(this.#context, ack, async (attempt) => attempt.write(late!));
    if (count > 0) this.#next++;
  }
}
