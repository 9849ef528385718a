/**
 * Declares what keys with copies (home-copies.ts) and salted counters (home-counters.ts) share on the leader
 * of their home partition.
 */

import type { Salts } from '../../../wire/protocol/index.ts';
import type { RequestHandle } from '../host/index.ts';
import type { Proposal } from '../replication/index.ts';

/** The services of the home partition's leader that both `HomeCopies` and `HomeCounters` use. */
export interface HomePartition {
  /** Makes all further writes pass through the write gate. Called when a key is about to be salted. */
  enableWriteGate(): void;
  /** Resubmits a write that the write gate had held back. */
  resume(proposal: Proposal): void;
  /**
   * Returns the number of salted keys in the partition, counting both keys with copies and salted counters.
   */
  saltedKeyCount(): number;
  isCounter(key: Uint8Array): boolean;
  hasCopies(key: Uint8Array): boolean;
  /** Replies to a client's salt or unsalt request with the key's resulting salts. */
  reply(handle: RequestHandle, salts: Salts): void;
}
