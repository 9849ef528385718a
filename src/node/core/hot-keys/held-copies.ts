/**
 * The copies of hot keys of other partitions that a leader holds, in memory: what they are answered from goes through this partition's
 * linearizable reads, so a copy can answer only while nobody else may lead this partition, and is gone with the leadership. Nothing of it
 * is in any log. The home's leader (home-copies.ts) says what is held; this side only keeps the tokens apart.
 * INVARIANT: a copy is installed only under the token that was made when it was dropped last, and each token serves once: an order that
 * was overtaken, repeated or sent by a deposed leader installs nothing.
 */

import { toLatin1 } from '../../../common/bytes.ts';
import { RingkeepError } from '../../../common/errors.ts';
import { COPIES_HELD_BYTES_MAX, COPIES_HELD_MAX } from '../../../common/limits.ts';
import type { CopyOrder, Request, Value } from '../../../wire/protocol/index.ts';
import type { Host, RequestHandle } from '../host/index.ts';
import type { Leader, ReadIndex, Replica } from '../replication/index.ts';
import { userKey } from '../state/index.ts';
import type { Requester } from './relay.ts';

interface HeldCopy {
  /** Of the leader of the key's home that was heard last. */
  readonly homeEpoch: number;
  /** Of the next install; empty once it was used. */
  token: string;
  value: Value | null;
  /** Since the home asked last. */
  reads: number;
}

/** The copies that one leadership holds. */
export class HeldCopies {
  readonly #host: Host;
  readonly #replica: Replica;
  readonly #leader: Leader;
  readonly #readIndex: ReadIndex;
  readonly #counts: { keyCopyBytes: number };
  /** By user key (latin1), the one that was dropped longest ago first. */
  readonly #held = new Map<string, HeldCopy>();

  /** `counts` are those of all leaderships of the node. */
  constructor(replica: Replica, leader: Leader, readIndex: ReadIndex, counts: { keyCopyBytes: number }) {
    this.#host = replica.host;
    this.#replica = replica;
    this.#leader = leader;
    this.#readIndex = readIndex;
    this.#counts = counts;
  }

  /** Copies that may be read. */
  get count(): number {
    return [...this.all()].length;
  }

  /** The copies that may be read, by user key (latin1). */
  *all(): Iterable<readonly [name: string, value: Value]> {
    for (const [name, { value }] of this.#held) if (value !== null) yield [name, value];
  }

  /** Takes an order of the leader of a key's home. An order that is not answered is repeated. */
  onRequest(requester: Requester, copyRequest: CopyOrder): void {
    // Not before its own reads are served: what it says of copies is as good as those.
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

  /** Forgets tokens, oldest first: their installs are refused, and asked for again. */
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
        held.value = { ...value, value: Buffer.from(value.value) };
        this.#counts.keyCopyBytes += value.value.byteLength;
      } else this.#replica.event('warn', 'key_copy_refused');
    }
    this.#reply(requester, copyRequest, '', held?.value != null);
  }

  #reply(requester: Requester, { home, number }: CopyOrder, token: string, held: boolean, reads = 0): void {
    const copyReply = { number, homeEpoch: requester.epoch, token, held, reads };
    this.#leader.send(requester.replica, { body: 'copyReply', copyReply }, home);
  }

  /** The leadership ends, and with it its copies. */
  end(): void {
    for (const name of [...this.#held.keys()]) this.#remove(name);
  }

  /** Reads the copy of a key, if there is one. */
  read(handle: RequestHandle, request: Request, home: number): void {
    const key = userKey(request.keyspace, request.key);
    this.#readIndex.read(handle, () => this.#serve(handle, key, request, home));
  }

  #serve(handle: RequestHandle, key: Uint8Array, request: Request, home: number): void {
    const held = this.#held.get(toLatin1(key));
    if (held?.value == null) {
      const message = `partition ${this.#replica.partition} holds no copy of the key`;
      return this.#host.fail(
        handle,
        new RingkeepError('NOT_LEADER', message, 'not_applied', { partition: home }),
      );
    }
    held.reads += 1 + (request.sharedReads ?? 0);
    this.#host.reply(handle, { result: 'value', value: held.value });
  }
}
