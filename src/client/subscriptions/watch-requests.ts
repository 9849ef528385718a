/** Sends the watch requests that many watches of a client have in common, and classifies their errors. */

import { setTimeout as delay } from 'node:timers/promises';
import { NO_BYTES } from '../../common/bytes/bytes.ts';
import type { Slice } from '../../common/cluster/partition-map.ts';
import { RingkeepError } from '../../common/errors.ts';
import type {
  Changes,
  Reply,
  WatchedRange,
  WatchNews,
  WatchOperation,
  WatchSubscription,
} from '../../wire/protocol/index.ts';
import {
  type AnsweredOperation,
  createSpec,
  type OperationSpec,
  throwUnexpectedReply,
} from '../calls/index.ts';
import { isPermanentDataLoss, retryClass } from '../engine/index.ts';
import { isSplit } from '../ranges/index.ts';
import { type Interest, toWatchedRange } from './interest.ts';

/**
 * The timeout for a reply in addition to the long-poll time, in ms. It must cover a failover, which takes one
 * or two seconds.
 */
export const REPLY_TIMEOUT_MS = 10_000;
/** The pause after a failed request, in ms. */
export const PAUSE_MS = 200;

/** The reply to a request with many ranges. */
export type NewsReply = Changes & { readonly news: WatchNews };

/** Returns whether a watch request that has failed with this error can succeed later, and is still wanted. */
export function isTransient(error: unknown): boolean {
  if (!(error instanceof RingkeepError) || isPermanentDataLoss(error) || isSplit(error)) return false;
  return error.code !== 'CANCELLED' && retryClass(error.code) !== 'never';
}

/** Resolves after `ms`, or as soon as the signal is aborted. */
export async function pause(ms: number, signal: AbortSignal): Promise<void> {
  await delay(ms, undefined, { signal }).catch(() => undefined);
}

/** Parses the reply to a watch request. Its keys and values are views of the message. */
export function asChanges(reply: Reply, operation: AnsweredOperation): Changes {
  return reply.changes ?? throwUnexpectedReply(reply, operation);
}

function asNews(reply: Reply, operation: AnsweredOperation): NewsReply {
  return reply.changes?.news ? (reply.changes as NewsReply) : throwUnexpectedReply(reply, operation);
}

/** Builds a request with many ranges, which goes to the leader of `slice`. */
export function subscriptionSpec(
  { partition, modulus }: Slice,
  watch: Required<Pick<WatchOperation, 'subscription'>> & Partial<WatchOperation>,
  signal: AbortSignal,
  timeoutMs = REPLY_TIMEOUT_MS,
): OperationSpec<NewsReply> {
  const { waitMs = 0, subscription } = watch;
  // A refusal names the keyspace of its request, in its advice and in the audit log.
  const keyspace = subscription?.ranges[0]?.keyspace ?? '';
  const spec = createSpec('watch', asNews, keyspace, NO_BYTES, performance.now() + waitMs + timeoutMs);
  const noRange = { from: NO_BYTES, to: NO_BYTES, allKeyspaces: false, keysOnly: true };
  spec.watch = { partition, after: 0, now: false, ...noRange, bytesMax: 0, waitMs, ...watch };
  spec.modulus = modulus;
  spec.signal = signal;
  return spec;
}

/** A watch that takes part in a request. */
export interface Member {
  readonly interest: Interest;
  /** As in the `Bounds` of its interest. */
  readonly name: string;
  /** The position after which it needs changes. */
  readonly index: number;
}

/** Lists the distinct ranges of a request's members, each from the position of its first member. */
export function listOf(members: readonly Member[]): WatchSubscription {
  const ranges = new Map<string, WatchedRange>();
  for (const { interest, name, index } of members)
    if (!ranges.has(name)) ranges.set(name, toWatchedRange(interest, index));
  return { ranges: [...ranges.values()], removed: [] };
}

/**
 * Runs `request` for `members`. A server refuses a whole request if the right for one of its ranges is missing, so this then
 * tries each half of the ranges, until a refusal concerns only one. `onFailure` gets every other error with its members.
 */
export async function requestAllowed<M extends Member>(
  members: readonly M[],
  request: (members: readonly M[]) => Promise<void>,
  onFailure: (members: readonly M[], error: RingkeepError) => Promise<void> | void,
): Promise<void> {
  try {
    await request(members);
  } catch (error) {
    if (!(error instanceof RingkeepError)) throw error;
    const names = error.code === 'PERMISSION_DENIED' ? [...new Set(members.map(({ name }) => name))] : [];
    if (names.length < 2) return onFailure(members, error);
    const firstHalf = new Set(names.slice(0, names.length >> 1));
    const halves = Map.groupBy(members, ({ name }) => firstHalf.has(name));
    await Promise.all(halves.values().map((half) => requestAllowed(half, request, onFailure)));
  }
}
