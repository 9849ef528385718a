/** Implements `tx.queue(name)`, which sends messages in the same commit as a transaction's other writes. */

import { partitionOf } from '../../common/hash.ts';
import { QUEUE_SHARDS } from '../../common/limits.ts';
import { type CodecName, checkOptionNames, invalid, isCodecName } from '../calls/index.ts';
import type { KeyspaceContext } from '../features/index.ts';
import { keyspaceOf, partitionOfShard } from './layout.ts';
import { shardClocksOf } from './log-clock.ts';
import { prepareMessage, type SendOptions } from './outgoing.ts';
import { RowEditor, type RowTransaction } from './row-editor.ts';
import { sendStep } from './steps.ts';

/** Options of a queue. */
export interface QueueOptions {
  /**
   * The codec that encodes the values of sent messages. Defaults to the codec of the client, or of the
   * transaction's keyspace. A message is always decoded by the codec that it was sent with.
   */
  readonly codec?: CodecName | undefined;
}

const QUEUE_NAMES: ReadonlySet<string> = new Set(['codec']);

/**
 * Returns the context of a queue's keyspace.
 * @throws RingkeepError INVALID_ARGUMENT for a bad name or option
 */
export function queueContext(context: KeyspaceContext, name: string, options: QueueOptions): KeyspaceContext {
  checkOptionNames('queue', options, QUEUE_NAMES);
  const { codec = context.codec } = options;
  if (!isCodecName(codec)) throw invalid('codec must be msgpack, json, string or bytes');
  return { ...context, name: keyspaceOf('queue', name), codec };
}

/**
 * A queue within a transaction. Its messages exist exactly if the transaction commits.
 *
 * @example
 * await db.transaction((tx) => {
 *   tx.put('order:7', { amount: 2 });
 *   tx.queue('invoices').send({ order: 7 });
 * });
 */
export class TransactionQueue<T = unknown> {
  readonly #context: KeyspaceContext;
  readonly #transaction: RowTransaction;

  /** @internal Use `tx.queue(name)`. */
  constructor(context: KeyspaceContext, transaction: RowTransaction) {
    this.#context = context;
    this.#transaction = transaction;
  }

  /**
   * Buffers a message until the commit. It counts as one of the transaction's writes, and as one more each for a
   * value above 512 bytes, a `group` and an `idempotencyKey`. A message whose idempotency key has been used is
   * dropped, and the transaction commits without it.
   *
   * @throws RingkeepError INVALID_ARGUMENT or VALUE_TOO_LARGE
   * @example
   * await db.transaction((tx) => tx.queue('reminders').send({ user: 1 }, { delayMs: 60_000 }));
   */
  send(value: T, options: SendOptions = {}): void {
    const context = this.#context;
    const message = prepareMessage(context, value, options);
    this.#transaction.defer(async () => {
      const shard = message.shard ?? this.#nearestShard();
      const clocks = shardClocksOf(context);
      await clocks.refresh(context, shard, message.delayMs > 0);
      await sendStep(shard, message).apply({
        rows: new RowEditor(this.#transaction, context.name),
        shard,
        clocks,
      });
    });
  }

  /** Returns a shard in the partition of the first write if there is one, which can save a two-phase commit. */
  #nearestShard(): number {
    const { partitions } = this.#context.cluster;
    const [first] = this.#transaction.writes.values();
    const home = first && partitionOf(first.key, partitions);
    const start = Math.floor(Math.random() * QUEUE_SHARDS);
    for (let offset = 0; offset < QUEUE_SHARDS; offset++) {
      const shard = (start + offset) % QUEUE_SHARDS;
      if (partitionOfShard(shard, partitions) === home) return shard;
    }
    return start;
  }
}
