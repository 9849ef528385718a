/**
 * What keys with copies (home-copies.ts) and salted counters (home-counters.ts) have in common at the leader of their home.
 */

import type { Salts } from '../../../wire/protocol/index.ts';
import type { RequestHandle } from '../host/index.ts';
import type { Proposal } from '../replication/index.ts';

/** What both kinds ask of the partition in which they are at home. */
export interface HomePartition {
  /** A key is about to be salted: writes have to be looked at from now on. */
  enableWriteGate(): void;
  /** Lets a write go on that has waited. */
  resume(proposal: Proposal): void;
  /** Salted keys of both kinds. */
  saltedKeyCount(): number;
  isCounter(key: Uint8Array): boolean;
  hasCopies(key: Uint8Array): boolean;
  /** Tells the client who has asked for it what a key is salted with. */
  reply(handle: RequestHandle, salts: Salts): void;
}
