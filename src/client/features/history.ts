/**
 * The record of what callers asked and were told, for the linearizability checker. Off unless a recorder is
 * given; it sees keys and values, so it is for tests and chaos runs. What an event says is common/history.ts.
 * INVARIANT: `call` is taken before anything is sent and `return` after the answer was received, on the
 * system's one monotonic clock, so that histories of several processes of one machine can be merged.
 * INVARIANT: every write that was taken is recorded, at the latest when its client is destroyed; only what was
 * refused before anything was sent is not.
 */

import type { RingkeepError } from '../../common/errors.ts';
import type { HistoryCondition, HistoryEvent, HistoryOutput } from '../../common/history.ts';
import { keyText } from '../../common/text.ts';
import type {
  BatchItem,
  Change,
  Condition,
  PutOperation,
  Receipt,
  Reply,
} from '../../wire/protocol/index.ts';
import {
  ACKS,
  asEntry,
  asStored,
  decodeOrBytes,
  levelFromWireName,
  type OperationSpec,
  READS,
  type ScanPage,
  type ScanRow,
} from '../calls/index.ts';
import type { Operation, Recorder } from '../engine/index.ts';

/**
 * Returns what a reader will get. Not the caller's value: it may be changed after the call, and a codec may not give back
 * what it was given (a Map, a field that is undefined).
 */
function decodeForHistory({ codec, value }: Pick<PutOperation, 'codec' | 'value'>): unknown {
  return decodeOrBytes(codec, value);
}

/** Returns a condition as histories have it. */
export function historyCondition({ kind, version }: Condition): HistoryCondition {
  if (kind === 'CONDITION_VERSION') return { ifVersion: version };
  return kind === 'CONDITION_ABSENT' ? { ifAbsent: true } : { ifExists: true };
}

/** Returns the level of a get, or the acknowledgement of a write, as histories have it: not at all if it is the default. */
function levelOf(spec: OperationSpec): Pick<HistoryEvent, 'level' | 'ack'> {
  const level = levelFromWireName(READS, spec.level)!;
  if (spec.kind === 'get') return level === 'linearizable' ? {} : { level };
  const ack = levelFromWireName(ACKS, spec.ack);
  return ack === undefined ? {} : { ack };
}

/** What is recorded of an operation on one key. */
interface KeyOperation
  extends Pick<OperationSpec, 'key' | 'condition' | 'put' | 'delta' | 'ttlMs'>,
    Partial<Pick<OperationSpec, 'unread'>> {
  readonly kind: HistoryEvent['op'];
}

/** Of a write that is known to have had none: another condition of its batch failed, or an earlier call has done it. */
const NO_EFFECT: HistoryOutput = { result: 'not_applied' };

function itemOutput(
  { version, durability, conditionFailed, items }: Receipt,
  kind: BatchItem['operation'],
  index: number,
): HistoryOutput {
  const item = items[index];
  if (!conditionFailed) {
    const value = kind === 'increment' && item !== undefined ? { value: Number(item.counter) } : {};
    return { result: 'ok', version, durability, ...value };
  }
  if (item?.conditionFailed !== true) return NO_EFFECT;
  return { result: 'ok', applied: false, version: item.version, durability };
}

/** Turns ended operations, and changes that were told, into history events. A page of a scan is a read of each of its rows; what it shows to be absent is not recorded. */
export class HistoryRecorder implements Recorder {
  readonly #client: string;
  readonly #record: (event: HistoryEvent) => void;
  #watches = 0;

  constructor(clientId: Uint8Array, record: (event: HistoryEvent) => void) {
    this.#client = Buffer.from(clientId).toString('hex');
    this.#record = record;
  }

  /** Returns microseconds of the system's monotonic clock. */
  clock(): number {
    return Number(process.hrtime.bigint() / 1_000n);
  }

  /** Records an operation that ended well; `result` is what its caller gets, `reply` the answer it was made of. */
  succeeded(operation: Operation, result: unknown, reply: Reply): void {
    const { kind, unread, resultOf } = operation.spec;
    if (kind === 'scan') this.#addRows(operation, (result as ScanPage).rows);
    else if (reply.value) {
      if (!reply.value.found) return this.#add(operation, { result: 'ok', found: false });
      const decoded = resultOf === asEntry ? (result as { value: unknown }).value : result;
      const value = resultOf === asStored ? decodeForHistory(reply.value) : decoded;
      // A salted counter is of no single write.
      const { version } = reply.value;
      this.#add(operation, { result: 'ok', found: true, value, ...(version === 0 ? {} : { version }) });
    } else if (reply.receipt?.repeated) {
      this.#addAll(operation, NO_EFFECT);
    } else if (reply.receipt && operation.spec.batch !== null) {
      this.#addBatch(operation, operation.spec.batch, (kind, index) =>
        itemOutput(reply.receipt!, kind, index),
      );
    } else if (reply.receipt) {
      const { version, durability, counter, conditionFailed } = reply.receipt;
      const value = kind === 'increment' && !unread ? { value: Number(counter) } : {};
      const refused = conditionFailed ? { applied: false } : {};
      // That of an increment without a result may be one of another partition.
      const versionField = unread ? {} : { version };
      this.#add(operation, { result: 'ok', ...refused, ...versionField, durability, ...value });
    }
  }

  /** Returns the name of a watch that begins. */
  beginWatch(): string {
    this.#watches += 1;
    return `${this.#client}/${this.#watches}`;
  }

  /** Records a change that is handed to the loop of a watch. */
  recordChange(watch: string, keyspace: string, { key, deleted, touched, version, ...stored }: Change): void {
    const value = deleted || touched ? {} : { value: decodeForHistory(stored) };
    const output = { result: 'ok', found: !deleted, version, ...value } as const;
    const now = this.clock();
    this.#record({ client: watch, keyspace, key: keyText(key), op: 'watch', call: now, return: now, output });
  }

  /** Records an operation that ended with an error. */
  failed(operation: Operation, error: RingkeepError): void {
    // That it is applied is also said where an earlier call with the same idempotency key is what took effect.
    const isOwnOutcome = error.outcome !== 'applied' || operation.spec.idempotencyKey.length === 0;
    this.#addAll(operation, { result: isOwnOutcome ? error.outcome : 'unknown', code: error.code });
  }

  #addAll(operation: Operation, output: HistoryOutput): void {
    const { batch } = operation.spec;
    if (batch === null) this.#add(operation, output);
    else this.#addBatch(operation, batch, () => output);
  }

  /** A batch is a write of each of its keys, at once. Its checks are no writes, and are left out. */
  #addBatch(
    operation: Operation,
    batch: readonly BatchItem[],
    outputOf: (kind: BatchItem['operation'], index: number) => HistoryOutput,
  ): void {
    for (const [index, item] of batch.entries()) {
      const { key, operation: kind, condition = null, put = null, increment } = item;
      if (kind === 'check') continue;
      const rest = { delta: increment?.delta ?? 0, ttlMs: increment?.ttlMs ?? 0 };
      this.#recordKey(operation, { kind, key, condition, put, ...rest }, outputOf(kind, index));
    }
  }

  #addRows(operation: Operation, rows: readonly ScanRow[]): void {
    const { content, view } = operation.spec.scan!;
    // Of keys alone nothing is known, and a view shows the past.
    if (content === 'SCAN_KEYS' || view) return;
    const time = { call: operation.calledAt, return: this.clock() };
    for (const { keyspace, key, version, ...stored } of rows) {
      if (version === 0) continue;
      const output = { result: 'ok', found: true, value: decodeForHistory(stored), version } as const;
      this.#record({ client: this.#client, keyspace, key: keyText(key), op: 'get', ...time, output });
    }
  }

  #add(operation: Operation, output: HistoryOutput): void {
    const { kind } = operation.spec;
    if (kind !== 'scan' && kind !== 'watch' && kind !== 'batch' && kind !== 'gets' && kind !== 'salt')
      this.#recordKey(operation, { ...operation.spec, kind }, output);
  }

  /** Records what an operation did with one key. */
  #recordKey(
    operation: Operation,
    { kind, key, put, delta, condition, unread, ...rest }: KeyOperation,
    output: HistoryOutput,
  ): void {
    const { keyspace } = operation.spec;
    const ttlMs = put?.ttlMs ?? rest.ttlMs;
    const input =
      put !== null ? { input: decodeForHistory(put) } : kind === 'increment' ? { input: Number(delta) } : {};
    this.#record({
      client: this.#client,
      keyspace,
      key: keyText(key),
      op: kind,
      ...input,
      ...(unread ? { spread: true as const } : {}),
      ...(condition === null ? {} : { condition: historyCondition(condition) }),
      ...(ttlMs === 0 ? {} : { ttlMs }),
      ...levelOf(operation.spec),
      call: operation.calledAt,
      return: this.clock(),
      output,
    });
  }
}
