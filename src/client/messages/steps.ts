/**
 * Defines every change of a message's state as a step, which runs inside a transaction.
 * INVARIANT: a step that moves an existing message requires the row that it moves it from. Of all steps from one
 * row, only one therefore takes effect.
 * INVARIANT: of the unfinished messages of a group, only the first has a due or claim row. The others have next
 * rows with consecutive sequence numbers, and the group's row has the number after the last.
 */

import { IDEMPOTENCY_MS } from '../../common/limits.ts';
import {
  type Head,
  INLINE_BYTES_MAX,
  keysOf,
  type MessageRow,
  packRow,
  shardOf,
  unpackRow,
} from './layout.ts';
import type { ShardClocks } from './log-clock.ts';
import type { Outgoing } from './outgoing.ts';
import type { RowEditor } from './row-editor.ts';

/** The shard in which a step runs, in one attempt of a transaction. */
export interface StepScope {
  readonly rows: RowEditor;
  readonly shard: number;
  readonly clocks: ShardClocks;
}

/** A change of one message. It may run several times, of which at most one takes effect. */
export interface Step<R = unknown> {
  /** The key on which the step has a requirement, or null if it has none. */
  readonly guard: string | null;
  /** The keys that the step is going to read, so that those of several steps can be requested together. */
  readonly reads: readonly string[];
  /** The size of the value that the step writes, in bytes. */
  readonly bytes: number;
  /** True if the step makes a message due after a delay. */
  readonly isDelayed?: boolean;
  /** True if the step must not take effect while the queue is paused. */
  readonly isPausable?: boolean;
  apply(scope: StepScope): R | Promise<R>;
}

/** A stored row of a message. */
export interface Located {
  readonly shard: number;
  readonly key: string;
  readonly row: MessageRow;
}

/** The result of a send. */
export interface SendReceipt {
  /** The id of the message. For a repeated send, it is the id of the first message. */
  readonly id: string;
  /** True if an earlier message had the same idempotency key, so that nothing was sent. */
  readonly repeated: boolean;
}

const NO_READS: readonly string[] = [];

/** Writes the due row of a message. */
function schedule({ rows, shard, clocks }: StepScope, row: MessageRow): void {
  // The row is never sorted into the past, where a new consumer does not look first.
  const time = Math.max(row.time, clocks.orderingTime(shard));
  rows.put(keysOf(shard).due(time, row.id), packRow(row));
}

/** Adds a message to the end of its group. */
async function joinGroup(scope: StepScope, row: MessageRow): Promise<void> {
  const { rows, shard } = scope;
  const keys = keysOf(shard);
  const sequence = Number((await rows.get(keys.group(row.group))) ?? 0);
  rows.put(keys.group(row.group), sequence + 1);
  if (sequence === 0) schedule(scope, { ...row, sequence });
  else rows.put(keys.next(row.group, sequence), packRow({ ...row, sequence }));
}

/** Removes the first message from its group, and makes the second one due. */
async function leaveGroup(scope: StepScope, { group, sequence }: MessageRow): Promise<void> {
  const { rows, shard } = scope;
  const key = keysOf(shard).next(group, sequence + 1);
  const next = await rows.get(key);
  if (next === undefined) return rows.delete(keysOf(shard).group(group));
  rows.delete(key);
  schedule(scope, unpackRow(key, next));
}

function readsToJoin(shard: number, group: string): readonly string[] {
  return group === '' ? NO_READS : [keysOf(shard).group(group)];
}

function readsToLeave({ shard, row: { group, sequence } }: Located): readonly string[] {
  return group === '' ? NO_READS : [keysOf(shard).next(group, sequence + 1)];
}

function timeAfter({ clocks, shard }: StepScope, delayMs: number): number {
  return delayMs === 0 ? 0 : clocks.of(shard).latest() + delayMs;
}

/** Writes the rows of a new message. Returns a promise only if it has to read. */
function store(
  scope: StepScope,
  { id, body, delayMs, at, group, occurrence }: Outgoing,
): Promise<void> | undefined {
  const isInline = body.value.length <= INLINE_BYTES_MAX;
  if (!isInline) scope.rows.putBody(keysOf(scope.shard).body(id), body);
  const row = {
    id,
    attempts: 0,
    time: at || timeAfter(scope, delayMs),
    body: isInline ? body : body.value.length,
    group,
    sequence: 0,
    error: '',
    change: null,
    occurrence,
  };
  return group === '' ? void schedule(scope, row) : joinGroup(scope, row);
}

/** Stores a new message together with the row `marker` of its idempotency key, unless that row exists. */
async function storeOnce(scope: StepScope, message: Outgoing, marker: string): Promise<SendReceipt> {
  const firstId = await scope.rows.get(marker);
  if (firstId !== undefined) return { id: String(firstId), repeated: true };
  await store(scope, message);
  // The marker may lie in another partition. As the first write, it would make that partition the home.
  scope.rows.put(marker, message.id, undefined, IDEMPOTENCY_MS);
  return { id: message.id, repeated: false };
}

/** Returns the step that stores a new message. */
export function sendStep(shard: number, message: Outgoing): Step<SendReceipt> {
  const { id, body, delayMs, group, idempotencyKey } = message;
  const marker = idempotencyKey && keysOf(shardOf(idempotencyKey)).idempotency(idempotencyKey);
  const receipt = { id, repeated: false };
  return {
    guard: null,
    reads: marker === null ? readsToJoin(shard, group) : [marker, ...readsToJoin(shard, group)],
    bytes: body.value.length,
    isDelayed: delayMs > 0,
    apply: (scope) =>
      marker === null
        ? (store(scope, message)?.then(() => receipt) ?? receipt)
        : storeOnce(scope, message, marker),
  };
}

/** Returns the step that turns a due row, or an expired claim, of this version into the claim `claimKey`. */
export function claimStep(from: Located, version: number, claimKey: string, claimMs: number): Step<Located> {
  const { shard, key, row } = from;
  return {
    guard: key,
    reads: NO_READS,
    bytes: 0,
    isPausable: true,
    apply: (scope) => {
      const claimed = { ...row, attempts: row.attempts + 1, time: timeAfter(scope, claimMs) };
      scope.rows.delete(key, version);
      scope.rows.put(claimKey, packRow(claimed));
      return { shard, key: claimKey, row: claimed };
    },
  };
}

/** Returns the step that stores a shard's head. */
export function headStep(head: Head): Step<void> {
  const apply = ({ rows, shard }: StepScope): void => rows.put(keysOf(shard).head, head);
  return { guard: null, reads: NO_READS, bytes: 0, apply };
}

/** Returns the step that makes a claim expire `claimMs` from now. */
export function extendStep({ key, row }: Located, claimMs: number): Step<void> {
  const apply = (scope: StepScope): void =>
    scope.rows.put(key, packRow({ ...row, time: timeAfter(scope, claimMs) }), 'exists');
  return { guard: key, reads: NO_READS, bytes: 0, apply };
}

/** Returns the step that removes a claimed message for good. */
export function acknowledgeStep(claim: Located): Step<void> {
  const { shard, key, row } = claim;
  const apply = (scope: StepScope): Promise<void> | undefined => {
    scope.rows.delete(key, 'exists');
    if (typeof row.body === 'number') scope.rows.delete(keysOf(shard).body(row.id));
    return row.group === '' ? undefined : leaveGroup(scope, row);
  };
  return { guard: key, reads: readsToLeave(claim), bytes: 0, apply };
}

/** Returns the step that makes a claimed message due again after `delayMs`. It stays the first of its group. */
export function retryStep({ key, row }: Located, delayMs: number): Step<void> {
  const apply = (scope: StepScope): void => {
    scope.rows.delete(key, 'exists');
    schedule(scope, { ...row, time: timeAfter(scope, delayMs) });
  };
  return { guard: key, reads: NO_READS, bytes: 0, isDelayed: delayMs > 0, apply };
}

/** Returns the step that turns a claimed message into a dead letter. Its group continues without it. */
export function deadLetterStep(claim: Located, error: string, details = ''): Step<void> {
  const { shard, key, row } = claim;
  const apply = async (scope: StepScope): Promise<void> => {
    const time = scope.clocks.of(shard).earliest();
    scope.rows.delete(key, 'exists');
    scope.rows.put(keysOf(shard).dead(row.id), packRow({ ...row, time, error, details }));
    if (row.group !== '') await leaveGroup(scope, row);
  };
  return { guard: key, reads: readsToLeave(claim), bytes: 0, apply };
}

/** Returns the step that makes a dead letter a new message with the same id, at the end of its group. */
export function resendStep({ shard, key, row }: Located): Step<void> {
  const apply = async (scope: StepScope): Promise<void> => {
    const fresh = { ...row, attempts: 0, time: 0, error: '', details: '' };
    scope.rows.delete(key, 'exists');
    if (row.group === '') schedule(scope, fresh);
    else await joinGroup(scope, fresh);
  };
  return { guard: key, reads: readsToJoin(shard, row.group), bytes: 0, apply };
}

/** Returns the step that deletes a dead letter. */
export function discardStep({ shard, key, row }: Located): Step<void> {
  const apply = ({ rows }: StepScope): void => {
    rows.delete(key, 'exists');
    if (typeof row.body === 'number') rows.delete(keysOf(shard).body(row.id));
  };
  return { guard: key, reads: NO_READS, bytes: 0, apply };
}
