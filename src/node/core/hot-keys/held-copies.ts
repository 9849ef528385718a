/**
 * Holds the copies of other partitions' hot keys in a leader's memory. Reads of a copy go through this
 * partition's linearizable read path, so a copy serves reads only while no other replica can be the leader.
 * Copies are never logged and end with the leadership. The leader of the key's own (home) partition chooses
 * which copies exist (home-copies.ts). This side only issues and checks install tokens: random ids, one of
 * which each request to install a copy must present.
 * INVARIANT: a copy is installed only with the token issued when it was last dropped, and each token is used
 * once. A reordered or duplicated request, or one from a deposed leader, therefore installs nothing.
 */

import { asBuffer, ownCopy, toLatin1 } from '../../../common/bytes/bytes.ts';
import { ownerOf } from '../../../common/cluster/partition-map.ts';
import { recoveryEpochOf } from '../../../common/cluster/topology.ts';
import { RingkeepError } from '../../../common/errors.ts';
import { COPIES_HELD_BYTES_MAX, COPIES_HELD_MAX } from '../../../common/limits.ts';
import type { CopyOrder, Request, Value } from '../../../wire/protocol/index.ts';
import type { Host, RequestHandle } from '../host/index.ts';
import type { Leader, ReadIndex, Replica, Requester } from '../replication/index.ts';
import { mayHaveExpired, userKey } from '../state/index.ts';

interface HeldCopy {
  /**
   * Epoch of the leader of the key's own partition that last asked to drop this copy. Requests from earlier
   * epochs are ignored.
   */
  readonly homeEpoch: number;
  /**
   * The random single-use token that the next request to install this copy must present. Empty once it has
   * been used.
   */
  token: string;
  value: Value | null;
  /**
   * Number of reads that the copy has served since the count was last reported to the leader of the key's own
   * partition.
   */
  reads: number;
}

/** Stores and serves the key copies held by one leadership. */
export class HeldCopies {
  readonly #host: Host;
  readonly #replica: Replica;
  readonly #leader: Leader;
  readonly #readIndex: ReadIndex;
  readonly #counts: { keyCopyBytes: number };
  /**
   * The copies, and the tokens issued for installing them, by user key (latin1), least recently dropped
   * first.
   */
  readonly #held = new Map<string, HeldCopy>();

  /**
   * Creates the component. `counts` holds the total size of the key copies on this node, and is shared by all
   * its leaders.
   */
  constructor(replica: Replica, leader: Leader, readIndex: ReadIndex, counts: { keyCopyBytes: number }) {
    this.#host = replica.host;
    this.#replica = replica;
    this.#leader = leader;
    this.#readIndex = readIndex;
    this.#counts = counts;
  }

  /** Number of copies that are installed and can serve reads. */
  get count(): number {
    return [...this.all()].length;
  }

  /** Yields the installed copies as pairs of user key (latin1) and value. */
  *all(): Iterable<readonly [name: string, value: Value]> {
    for (const [name, { value }] of this.#held) if (value !== null) yield [name, value];
  }

  /**
   * Handles a request to install, check or drop a key copy, from the leader of the key's own partition.
   * Ignoring a request is safe, because the sender retries.
   */
  onRequest(requester: Requester, copyRequest: CopyOrder): void {
    // Ignore requests until this leader has committed an entry in its epoch and serves reads. Its replies
    // about copies are only as reliable as its reads.
    if (!this.#leader.serving) return;
    const name = toLatin1(copyRequest.key);
    const existing = this.#held.get(name);
    if (existing !== undefined && existing.homeEpoch > requester.epoch) return;
    if (copyRequest.kind === 'COPY_DROP') return this.#drop(requester, copyRequest, name);
    if (copyRequest.kind === 'COPY_INSTALL') return this.#install(requester, copyRequest, existing);
    const reads = existing?.reads ?? 0;
    if (existing !== undefined) existing.reads = 0;
    this.#reply(requester, copyRequest, '', existing?.value != null, reads);
  }

  #drop(requester: Requester, copyRequest: CopyOrder, name: string): void {
    const reads = this.#held.get(name)?.reads ?? 0;
    this.#remove(name);
    const token = this.#host.uniqueId();
    this.#held.set(name, { homeEpoch: requester.epoch, token, value: null, reads: 0 });
    this.#evictOldestToken();
    const done = (): void => this.#reply(requester, copyRequest, token, false, reads);
    if (copyRequest.confirm) this.#readIndex.confirm(done);
    else done();
  }

  #remove(name: string): void {
    this.#counts.keyCopyBytes -= this.#held.get(name)?.value?.value.byteLength ?? 0;
    this.#held.delete(name);
  }

  /**
   * If more than `COPIES_HELD_MAX` keys are tracked, forgets the oldest key that has only an install token
   * and no copy. An install with that token is then refused, and the sender requests a new token.
   */
  #evictOldestToken(): void {
    if (this.#held.size <= COPIES_HELD_MAX) return;
    for (const [name, { value }] of this.#held) {
      if (value !== null) continue;
      this.#remove(name);
      return;
    }
  }

  #install(requester: Requester, copyRequest: CopyOrder, held: HeldCopy | undefined): void {
    const { token, value } = copyRequest;
    if (held !== undefined && token !== '' && held.token === token && value !== null) {
      held.token = '';
      if (this.#counts.keyCopyBytes + value.value.byteLength <= COPIES_HELD_BYTES_MAX) {
        // A copy in Node's pool would keep a whole slab alive, which the limit does not count.
        held.value = { ...value, value: ownCopy(asBuffer(value.value)) };
        this.#counts.keyCopyBytes += value.value.byteLength;
      } else this.#replica.event('warn', 'key_copy_refused');
    }
    this.#reply(requester, copyRequest, '', held?.value != null);
  }

  #reply(requester: Requester, { home, number }: CopyOrder, token: string, held: boolean, reads = 0): void {
    const copyReply = { number, homeEpoch: requester.epoch, token, held, reads };
    this.#leader.send(requester.replica, { body: 'copyReply', copyReply }, home);
  }

  /** Discards all held copies when the leadership ends. */
  end(): void {
    for (const name of [...this.#held.keys()]) this.#remove(name);
  }

  /**
   * Serves a get from the key's copy after confirming the leadership. Fails with `NOT_LEADER` if no copy is
   * held.
   */
  read(handle: RequestHandle, request: Request, home: number): void {
    const key = userKey(request.keyspace, request.key);
    this.#readIndex.read(handle, () => this.#serve(handle, key, request, home));
  }

  #serve(handle: RequestHandle, key: Uint8Array, request: Request, home: number): void {
    const name = toLatin1(key);
    const owner = ownerOf(request.key, this.#host.partitionMap);
    const recoveryEpoch = recoveryEpochOf(this.#host.recordOf(owner));
    // A recovered home may have lost the entry that salted the key, and would then never drop this copy.
    if ((this.#held.get(name)?.homeEpoch ?? recoveryEpoch) < recoveryEpoch) this.#remove(name);
    const held = this.#held.get(name);
    // After a split, only a copy from the key's new home counts, and only for a client that knows that home.
    const isCurrent = held?.value?.partition === owner && home === owner;
    if (!isCurrent || mayHaveExpired(held.value!.expiresAt, this.#host.wallMs + handle.logAheadMs)) {
      const message = `partition ${this.#replica.partition} holds no current copy of the key`;
      return this.#host.fail(
        handle,
        new RingkeepError('NOT_LEADER', message, 'not_applied', { partition: home }),
      );
    }
    held.reads += 1 + (request.sharedReads ?? 0);
    this.#host.reply(handle, { result: 'value', value: held.value });
  }
}
