/** What the operations of one keyspace have in common, and small types of their results. */
import { assert, RingkeepError } from '../../common/errors.ts';
import type { CodecName } from '../calls/codec.ts';
import type { Engine } from '../engine/runner.ts';
import type { LeaseClock } from './lease-clock.ts';
import type { NearCache } from './near-cache.ts';
import type { Ack } from '../calls/options.ts';
import type { Receipt } from '../calls/results.ts';
import type { Session } from '../calls/session.ts';
import type { WatchTurns } from './watch-slots.ts';

/** A key as its caller writes it; text is UTF-8. */
export type Key = string | Uint8Array;

/** What became of one entry of `putMany` or key of `deleteMany`, whose `key` is as it was given: if `ok` its `receipt`, else its `error`. */
export type PutResult =
  | { readonly key: Key; readonly ok: true; readonly receipt: Receipt }
  | { readonly key: Key; readonly ok: false; readonly error: RingkeepError };

/** What the operations of one keyspace share. */
export interface KeyspaceContext {
  readonly engine: Engine;
  /** Empty: the default keyspace. */
  readonly name: string;
  readonly codec: CodecName;
  /** Null: the cluster's default. */
  readonly ack: Ack | null;
  readonly requestTimeoutMs: number;
  readonly clock: () => LeaseClock;
  /** Aborted when the client is closed: what goes on by itself ends. */
  readonly ending: AbortSignal;
  /** Whose turn it is to ask for news. */
  readonly turns: WatchTurns;
  /** Values that are kept in memory; null: none are. */
  readonly cache: NearCache | null;
  /** What takes note of every answer, unless a call names another one. */
  readonly session: Session;
}

/** Turns what a check threw into a rejection, so that callers have one way to hear of errors. */
export function refused(error: unknown): Promise<never> {
  assert(error instanceof RingkeepError, `checking arguments threw ${String(error)}`);
  return Promise.reject(error);
}
