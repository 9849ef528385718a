/**
 * The one place where hot keys have a say in writes. A leader has a gate only while keys of its partition are salted (../hot-keys/salting.ts).
 */

import type { Salts } from '../../../wire/protocol/index.ts';
import type { RequestHandle } from '../host/index.ts';
import type { Ack, Command, RequestId } from '../state/index.ts';

/** A write as it came. */
export interface Proposal {
  readonly handle: RequestHandle;
  readonly id: RequestId;
  readonly ack: Ack;
  readonly command: Command;
  /** Of an increment whose receipt need not tell the counter, its user key; else null. */
  readonly unread: Uint8Array | null;
}

/** Is asked before a key is written. */
export interface WriteGate {
  /** Takes a write that has to wait, or refuses it; false: it is one like any other. */
  intercept(proposal: Proposal): boolean;
  /** Whether the value of a key may be ended now; if not, it is asked again later. */
  mayExpire(key: Uint8Array): boolean;
  onAppended(command: Command, index: number): void;
  /** Where increments of a key may go as well; null: nowhere. */
  subCountersOf(key: Uint8Array): Salts | null;
}
