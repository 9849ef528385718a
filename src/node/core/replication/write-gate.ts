/**
 * Defines the only hooks through which hot keys and transactions affect writes. A leader has a write gate only
 * while its partition has salted keys (../hot-keys/salting.ts), and a lock gate only while transactions use
 * the partition (../transactions/transactions.ts).
 */

import type { Receipt, Salts } from '../../../wire/protocol/index.ts';
import type { RequestHandle } from '../host/index.ts';
import type { Ack, Command, RequestId, WriteResult } from '../state/index.ts';

/** A client write that has been received but not appended to the log yet. */
export interface Proposal {
  readonly handle: RequestHandle;
  readonly id: RequestId;
  readonly ack: Ack;
  readonly command: Command;
  /**
   * The user key of the counter, if the write is an increment that does not ask for the new value (the SDK's
   * `add`). Only such increments are allowed on a salted counter. Null for any other write.
   */
  readonly resultlessIncrementKey: Uint8Array | null;
  /** True for a batch into which a client has coalesced plain puts and deletes. */
  readonly isCoalesced?: boolean;
  /** Present for the commit of a transaction. */
  readonly hooks?: ProposalHooks;
}

/** The result of a write that has been decided and was not refused. */
export type DecidedWrite = Extract<WriteResult, { kind: 'applied' | 'condition' }>;

/** Lets a transaction's coordinator take part in the normal path of a write. */
export interface ProposalHooks {
  /**
   * Called instead of the lock gate, after all other checks. Returns the command to append at once, or null if
   * the hook has deferred or answered the request.
   */
  admit(proposal: Proposal): Command | null;
  /** Called instead of sending `receipt`, once the request's acknowledgement level is reached. */
  onResult(result: DecidedWrite, receipt: Receipt): void;
}

/** A hook through which the locks and reservations of transactions delay other writes. */
export interface LockGate {
  /** Returns true if the hook has deferred or rejected a write because one of its keys is locked or reserved. */
  intercept(proposal: Proposal): boolean;
  /** Returns true if a key's expired value may be removed now. Otherwise the caller asks again later. */
  mayExpire(key: Uint8Array): boolean;
  onAppended(command: Command, index: number): void;
}

/** A hook that the leader consults before it writes a key. */
export interface WriteGate {
  /**
   * Returns true if the hook has deferred or rejected the write because it affects a salted key, and false if
   * the write proceeds normally.
   */
  intercept(proposal: Proposal): boolean;
  /**
   * Returns true if an entry that expires or locks the key may be appended now. Returns false while other nodes
   * may still serve copies of the key; the caller then asks again later.
   */
  mayChangeNow(key: Uint8Array): boolean;
  onAppended(command: Command, index: number): void;
  /** Returns the sub-counters that also accept increments of a key, or null if the key has none. */
  subCountersOf(key: Uint8Array): Salts | null;
}
