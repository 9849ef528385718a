/**
 * What the leader of a key's home tells the leaders that hold copies of it, and what it learns from their answers: dropped, held, or neither
 * known. It decides nothing about which copies there are to be (home-copies.ts).
 * INVARIANT: a copy counts as dropped only if its holder says so, in the epoch in which the copy was installed or a later one; if nobody knows
 * who may have installed it, only a leader says so that a quorum has confirmed since; or if another leader is established there by now.
 */

import { assert } from '../../../common/errors.ts';
import type { Replica as ReplicaName } from '../../../common/topology.ts';
import type { CopyOrder, CopyOrderKind, CopyReply, Value } from '../../../wire/protocol/index.ts';
import type { Host } from '../host/index.ts';
import type { Leader, Replica } from '../replication/index.ts';
import { chooseTarget, isDirect } from './relay.ts';
import type { CopyState, SaltedKey } from './salted-key.ts';

/** An order that is not answered is repeated after this, ms, under its number: its answer may take longer. */
const REQUEST_RETRY_MS = 100;
/** How often holders are asked whether they still hold a copy, and how often it was read, ms. */
const POLL_INTERVAL_MS = 1_000;
/** After an install that was refused the key is left alone for so long, ms: its holder may have no room. */
const REFUSAL_BACKOFF_MS = 5_000;

/** The orders of one leadership. */
export class CopyRequests {
  readonly #host: Host;
  readonly #replica: Replica;
  readonly #leader: Leader;
  readonly #onDropped: (salted: SaltedKey) => void;
  #lastRequestId = 0;
  /** Those that are not answered yet, by number. */
  readonly #pending = new Map<number, { readonly salted: SaltedKey; readonly copy: CopyState }>();

  /** `dropped` is told of every copy that can answer no more. */
  constructor(replica: Replica, leader: Leader, onDropped: (salted: SaltedKey) => void) {
    this.#host = replica.host;
    this.#replica = replica;
    this.#leader = leader;
    this.#onDropped = onDropped;
  }

  /** Has all copies of a key dropped. */
  dropAll(salted: SaltedKey): void {
    for (const copy of salted.copies)
      if (copy.state !== 'dropped') this.#sendRequest(salted, copy, 'COPY_DROP');
  }

  /** Asks for the token of a copy's next install. */
  requestToken(salted: SaltedKey, copy: CopyState): void {
    this.#sendRequest(salted, copy, 'COPY_DROP');
  }

  /** Installs a copy. From here on it may answer. */
  install(salted: SaltedKey, copy: CopyState, value: Value): void {
    assert(copy.state === 'dropped' && copy.token !== '', 'a copy is installed under its token');
    assert(salted.copies.includes(copy), 'a copy is installed in a partition of the set');
    copy.state = 'sent';
    this.#sendRequest(salted, copy, 'COPY_INSTALL', value);
  }

  /** Follows the topology, and looks after what is installed. */
  tick(salted: SaltedKey): void {
    const { now } = this.#host;
    for (const copy of salted.copies) {
      this.#checkLeaderChange(salted, copy);
      const isLost = copy.state === 'sent' && now - copy.requestedAt >= REQUEST_RETRY_MS;
      if (isLost || (copy.state === 'held' && now - copy.lastReplyAt >= POLL_INTERVAL_MS))
        this.#sendRequest(salted, copy, 'COPY_LOOK');
    }
  }

  /** Where another leader is established, a copy that was installed under an earlier one can answer nothing. */
  #checkLeaderChange(salted: SaltedKey, copy: CopyState): void {
    const record = this.#host.recordOf(copy.partition);
    if (copy.state === 'unknown' || record?.established !== true || record.epoch <= copy.epoch) return;
    copy.state = 'dropped';
    copy.token = '';
    copy.epoch = record.epoch;
    copy.lastReplyAt = Number.NEGATIVE_INFINITY;
    this.#clearPending(copy);
    this.#onDropped(salted);
  }

  #clearPending(copy: CopyState): void {
    this.#pending.delete(copy.lastRequestId);
    copy.pendingRequestId = 0;
  }

  /** Sends an order to the leader of a copy's partition, unless one is under way that does as well. */
  #sendRequest(salted: SaltedKey, copy: CopyState, kind: CopyOrderKind, value: Value | null = null): void {
    const isInFlight = copy.pendingRequestId > 0 && this.#host.now - copy.requestedAt < REQUEST_RETRY_MS;
    if (isInFlight && (copy.requestKind === kind || copy.requestKind === 'COPY_DROP')) return;
    const isRetry = copy.pendingRequestId > 0 && copy.requestKind === kind && kind !== 'COPY_INSTALL';
    copy.retries = isRetry && kind === 'COPY_DROP' ? copy.retries + 1 : 0;
    if (!isRetry) {
      this.#clearPending(copy);
      this.#lastRequestId += 1;
      copy.lastRequestId = this.#lastRequestId;
    }
    copy.pendingRequestId = copy.lastRequestId;
    copy.requestKind = kind;
    copy.requestedAt = this.#host.now;
    const isInstall = kind === 'COPY_INSTALL';
    // An install goes to the one whose token it has.
    const record = this.#host.recordOf(copy.partition);
    const to = isInstall ? copy.holder : chooseTarget(record, this.#host.options.nodeId, copy.retries);
    if (to === null) return;
    this.#pending.set(copy.pendingRequestId, { salted, copy });
    const token = isInstall ? copy.token : '';
    const confirm = kind === 'COPY_DROP' && copy.state === 'unknown';
    const head = { kind, home: this.#replica.partition, number: copy.pendingRequestId };
    const copyOrder: CopyOrder = { ...head, key: salted.key, confirm, token, value };
    this.#leader.send(to, { body: 'copyOrder', copyOrder }, copy.partition);
  }

  /** The leader `from` of a copy's partition, in its epoch, has carried out an order. */
  onReply(from: ReplicaName, epoch: number, reply: CopyReply): void {
    if (reply.homeEpoch !== this.#leader.epoch) return;
    const pending = this.#pending.get(reply.number);
    // One of an earlier epoch knows nothing of what was installed since.
    if (pending === undefined || epoch < pending.copy.epoch) return;
    const { salted, copy } = pending;
    // One that was repeated is answered again, under a token that makes the one before void.
    if (copy.requestKind === 'COPY_DROP') copy.pendingRequestId = 0;
    else this.#clearPending(copy);
    copy.lastReplyAt = this.#host.now;
    if (copy.requestKind === 'COPY_DROP') {
      copy.state = 'dropped';
      // Where it cannot be reached nothing is installed.
      copy.token = isDirect(from) ? reply.token : '';
      copy.holder = from;
      copy.epoch = epoch;
      salted.copyReads += reply.reads;
      this.#onDropped(salted);
    } else if (reply.held) {
      copy.state = 'held';
      salted.copyReads += reply.reads;
    } else {
      // Not there, or not yet: only a token that is void keeps a late install away.
      if (copy.requestKind === 'COPY_INSTALL') salted.quietUntil = this.#host.now + REFUSAL_BACKOFF_MS;
      this.#sendRequest(salted, copy, 'COPY_DROP');
    }
  }

  end(): void {
    this.#pending.clear();
  }
}
