/**
 * The salted keys of a partition as its leader sees them: it lets the leaders of other partitions hold copies of a key, and has all of them
 * drop these before it appends a write of the key. So while a copy can answer, the log has no newer write of its key than the copy's, and
 * whoever reads, at whatever level, sees nothing that the copy does not (docs/internals/hot-keys.md).
 * INVARIANT: a write of a salted key is appended only while none of its copies can answer (copy-requests.ts). Asserted in `appended`.
 * INVARIANT: a check removes a key that has expired, so it counts as a write once the copies' value may have. No expired value is installed.
 * INVARIANT: a key's copies include those of every set in the log that is not decided here yet: an earlier leader may have decided it.
 * INVARIANT: an install carries what is decided, no entry of the log behind that touches the key, and a quorum has confirmed this leader
 * after the token of the install was made. A leader that was deposed meanwhile has no use for the tokens that it has.
 */

import { toLatin1 } from '../../../common/bytes.ts';
import { assert, type ErrorCode } from '../../../common/errors.ts';
import { SALT_PROTOCOL, SALTS_MAX } from '../../../common/limits.ts';
import type { Salts } from '../../../wire/protocol/index.ts';
import type { Host, RequestHandle } from '../host/index.ts';
import type { Leader, Proposal, ReadIndex, Replica } from '../replication/index.ts';
import {
  buildGetReply,
  type Command,
  checkedKeys,
  type Entry,
  isExpired,
  type Machine,
  type SaltSet,
  touchedKeys,
} from '../state/index.ts';
import { CopyRequests } from './copy-requests.ts';
import type { HomePartition } from './home.ts';
import { chooseCopyPartitions } from './placement.ts';
import {
  areAllCopiesDropped,
  buildKeyReport,
  type CopyState,
  createSaltedKey,
  droppedCopy,
  type SaltedKey,
  type SaltReport,
  type SetChange,
  setOf,
  unknownCopy,
} from './salted-key.ts';

/** A key that was not written for so long gets its copies back, ms. */
const QUIET_MS = 25;
/** Writes of one key that may wait for its copies, and for how long each, ms: others need the room. A failover is over by then. */
const WAITING_MAX = 256;
const WAIT_MS_MAX = 5_000;
/** A holder that has not answered for so long is not named to readers, ms. */
const HOLDER_TIMEOUT_MS = 2_500;
/** A holder that has told no token is asked for one again after this, ms. */
const TOKEN_RETRY_MS = 1_000;
/** After so long, ms, an install that came to nothing is tried again. */
const INSTALL_RETRY_MS = 3_000;
/** A key that was unsalted by hand is left so by the leader, ms. */
const AUTO_SALT_SUPPRESS_MS = 600_000;
/** A key whose copies were dropped for its value to expire has none for so long, ms. */
const EXPIRY_QUIET_MS = 1_000;

/** A write that waits until no copy of its keys can answer. */
interface BlockedWrite {
  readonly proposal: Proposal;
  /** Those of its keys that are salted. */
  readonly keys: readonly SaltedKey[];
  /** Whoever waits for longer, ms, asks again: its place is for others. */
  readonly deadline: number;
}

/** The keys of one leadership that have copies. */
export class HomeCopies {
  readonly #host: Host;
  readonly #machine: Machine;
  readonly #replica: Replica;
  readonly #leader: Leader;
  readonly #readIndex: ReadIndex;
  readonly #home: HomePartition;
  readonly requests: CopyRequests;
  /** By user key (latin1). */
  readonly #keys = new Map<string, SaltedKey>();
  /** Writes that wait until no copy of their keys can answer any more, in order; bounded like all open requests. */
  #waiting: BlockedWrite[] = [];
  /** Until when a key is not salted by itself, ms. */
  readonly #suppressedUntil = new Map<string, number>();

  constructor(replica: Replica, leader: Leader, readIndex: ReadIndex, home: HomePartition) {
    this.#host = replica.host;
    this.#machine = replica.machine;
    this.#replica = replica;
    this.#leader = leader;
    this.#readIndex = readIndex;
    this.#home = home;
    this.requests = new CopyRequests(replica, leader, (salted) => this.#resumeIfDropped(salted));
  }

  /** An earlier leader may have installed copies there, by the entry at `index`. */
  inherit(key: Uint8Array, { partitions, automatic }: SaltSet, index: number): void {
    const salted = this.#getOrCreate(key);
    salted.inheritedIndex = index;
    salted.automatic = automatic;
    for (const partition of partitions)
      if (!salted.copies.some((copy) => copy.partition === partition))
        salted.copies.push(unknownCopy(partition));
  }

  #getOrCreate(key: Uint8Array): SaltedKey {
    const name = toLatin1(key);
    const existing = this.#keys.get(name);
    if (existing !== undefined) return existing;
    // Whatever is in the log may touch the key; a new leadership begins with an entry behind all of that.
    const salted = createSaltedKey(key, this.#replica.log.lastIndex + 1);
    this.#keys.set(name, salted);
    this.#home.enableWriteGate();
    return salted;
  }

  #find(key: Uint8Array): SaltedKey | undefined {
    return this.#keys.size === 0 ? undefined : this.#keys.get(toLatin1(key));
  }

  get size(): number {
    return this.#keys.size;
  }

  /** Writes that wait for copies to be dropped. */
  get waitingCount(): number {
    return this.#waiting.length;
  }

  /** What is salted here, for those who look at it. */
  report(): SaltReport[] {
    return [...this.#keys.values()].map((salted) => buildKeyReport(salted, this.#replica.partition));
  }

  // ---------------------------------------------------------------- reads

  /** Where a key can be read as well; null: nowhere. */
  copiesOf(key: Uint8Array): Salts | null {
    const salted = this.#find(key);
    if (salted === undefined) return null;
    const since = this.#host.now - HOLDER_TIMEOUT_MS;
    const held = salted.copies.filter(({ state, lastReplyAt }) => state === 'held' && lastReplyAt >= since);
    return held.length === 0 ? null : { partitions: held.map(({ partition }) => partition) };
  }

  /** Where a key has copies, or is about to have them; null: it is not salted. */
  setOf(key: Uint8Array): SaltSet | null {
    const salted = this.#find(key);
    return salted === undefined ? null : setOf(salted);
  }

  /** All salted keys, and how often their copies were read since the last question. */
  takeReads(): (SaltSet & { readonly key: Uint8Array; readonly copyReads: number })[] {
    return [...this.#keys.values()].map((salted) => {
      const { key, copyReads } = salted;
      salted.copyReads = 0;
      return { ...setOf(salted), key, copyReads };
    });
  }

  // ---------------------------------------------------------------- writes

  /** The salted keys that a command may change if it is appended now. */
  #changedBy(command: Command): SaltedKey[] {
    const written = touchedKeys(command).flatMap((key) => this.#find(key) ?? []);
    if (!this.#leader.checksExpiry) return written;
    const { clock } = this.#leader;
    const checked = checkedKeys(command).flatMap((key) => this.#find(key) ?? []);
    // If no copy can answer, the next install finds out by itself whether the value has expired.
    const mayExpire = (salted: SaltedKey): boolean =>
      !areAllCopiesDropped(salted) && (salted.expiresAt === null || isExpired(salted.expiresAt, clock));
    return [...written, ...checked.filter(mayExpire)];
  }

  /** Takes a write that has to wait until copies of its keys are dropped; false: it has not. */
  intercept(proposal: Proposal): boolean {
    if (this.#keys.size === 0) return false;
    const keys = this.#changedBy(proposal.command);
    if (keys.every(areAllCopiesDropped)) return false;
    if (proposal.handle.calls > 1) {
      // A copy that does not answer would hold up all its other keys. Its client sends them one by one.
      this.#replica.refuse(
        proposal.handle,
        'BATCH_TOO_LARGE',
        'a salted key cannot be written in a coalesced request',
      );
      return true;
    }
    if (keys.some(({ waitingWrites }) => waitingWrites >= WAITING_MAX)) {
      this.#replica.refuse(
        proposal.handle,
        'OVERLOADED',
        'too many writes are waiting for the copies of this key to be dropped; retry later',
        50,
      );
      return true;
    }
    this.#waiting.push({
      proposal,
      keys,
      deadline: Math.min(proposal.handle.deadline, this.#host.now + WAIT_MS_MAX),
    });
    for (const salted of keys) {
      salted.waitingWrites += 1;
      this.requests.dropAll(salted);
    }
    return true;
  }

  /** An entry that this leader has appended. */
  onAppended(command: Command, index: number): void {
    if (this.#keys.size === 0) return;
    for (const salted of this.#changedBy(command)) {
      assert(areAllCopiesDropped(salted), 'a salted key is written only while no copy of it can answer');
      salted.lastWriteIndex = index;
      salted.quietUntil = Math.max(salted.quietUntil, this.#host.now + QUIET_MS);
    }
  }

  /** Whether the value of a key may be ended now; if not, its copies are dropped for that. */
  mayExpire(key: Uint8Array): boolean {
    const salted = this.#find(key);
    if (salted === undefined) return true;
    // What is due is looked for again after a while.
    salted.quietUntil = this.#host.now + EXPIRY_QUIET_MS;
    if (areAllCopiesDropped(salted)) return true;
    this.requests.dropAll(salted);
    return false;
  }

  /** No copy of a key can answer any more: what has waited for that goes on. */
  #resumeIfDropped(salted: SaltedKey): void {
    if (!areAllCopiesDropped(salted)) return;
    this.#propose(salted);
    if (salted.waitingWrites > 0) this.#releaseWrites();
  }

  #releaseWrites(): void {
    // They are told with the next tick that another leader is to come.
    if (this.#leader.isPaused) return;
    for (const { proposal } of this.#removeWaiting(({ keys }) => keys.every(areAllCopiesDropped)))
      if (this.#host.isOpen(proposal.handle)) this.#home.resume(proposal);
  }

  /** Takes writes out of those that wait, in their order. */
  #removeWaiting(matches: (waiting: BlockedWrite) => boolean): BlockedWrite[] {
    const taken: BlockedWrite[] = [];
    this.#waiting = this.#waiting.filter((waiting) => {
      if (!matches(waiting)) return true;
      taken.push(waiting);
      for (const salted of waiting.keys) salted.waitingWrites -= 1;
      return false;
    });
    return taken;
  }

  // ---------------------------------------------------------------- installs

  /** Gives the copies back that were dropped, once the key is quiet. */
  #install(salted: SaltedKey): void {
    const isQuiet =
      this.#host.now >= salted.quietUntil && this.#machine.decidedIndex >= salted.lastWriteIndex;
    if (!isQuiet || this.#host.now < salted.busyUntil || !this.#mayInstall(salted)) return;
    const dropped = salted.copies.filter(({ state }) => state === 'dropped' || state === 'unknown');
    const ready = dropped.filter(({ state, token }) => state === 'dropped' && token !== '');
    for (const copy of dropped) {
      // One that was heard without a token cannot be reached directly.
      if (!ready.includes(copy) && this.#host.now - copy.lastReplyAt >= TOKEN_RETRY_MS)
        this.requests.requestToken(salted, copy);
    }
    if (ready.length === 0) return;
    salted.busyUntil = this.#host.now + INSTALL_RETRY_MS;
    const tokens = new Map(ready.map((copy) => [copy, copy.token]));
    // The tokens are older than this question: whoever leads after this leader makes them void.
    this.#readIndex.confirm(() => this.#readAndInstall(salted, tokens));
  }

  #mayInstall(salted: SaltedKey): boolean {
    // The copies of a set that is not decided yet would not be known to the next leader.
    const isDecided = this.#machine.salts.has(salted.key);
    return isDecided && salted.change === null && salted.waitingWrites === 0;
  }

  #readAndInstall(salted: SaltedKey, tokens: ReadonlyMap<CopyState, string>): void {
    const startIndex = this.#machine.decidedIndex;
    const isWanted = (): boolean => true;
    this.#machine.read(salted.key, isWanted, (error, stored, index) => {
      salted.busyUntil = 0;
      const isEnded = !this.#leader.isCurrent || this.#find(salted.key) !== salted;
      if (error !== null || isEnded || startIndex < salted.lastWriteIndex || !this.#mayInstall(salted))
        return;
      salted.expiresAt = stored?.expiresAt ?? 0;
      if (isExpired(salted.expiresAt, this.#leader.clock)) return;
      const value = buildGetReply(stored, this.#replica.partition, index);
      for (const [copy, token] of tokens) {
        const isInSet = salted.copies.includes(copy);
        if (isInSet && copy.state === 'dropped' && copy.token === token)
          this.requests.install(salted, copy, value);
      }
    });
  }

  // ---------------------------------------------------------------- the set

  /** Gives a key so many copies, or none any more, for a client, who is told once that is decided. */
  request(handle: RequestHandle, key: Uint8Array, copies: number): void {
    const refuse = (code: ErrorCode, message: string, retryAfterMs = 0): void =>
      this.#replica.refuse(handle, code, message, retryAfterMs);
    const existing = this.#find(key);
    if (copies === 0) this.#suppressAutoSalt(key);
    if (copies === 0 && existing === undefined) return this.#replyUnchanged(handle, key);
    if ((existing?.change?.index ?? 0) > 0)
      return refuse('OVERLOADED', 'the copies of this key are being changed', 50);
    const reason = copies === 0 ? '' : this.#blockingReason(key);
    if (reason !== '') return refuse('UNAVAILABLE', reason, 250);
    const partitions = copies === 0 ? [] : chooseCopyPartitions(key, copies, this.#host);
    if (copies > 0 && partitions.length === 0)
      return refuse('UNAVAILABLE', 'no other node leads a partition that could hold a copy', 250);
    this.#changeSet(key, { partitions, automatic: false, counter: null }, handle);
  }

  /** Tells a client that nothing is to be done, once a quorum has confirmed who says so. */
  #replyUnchanged(handle: RequestHandle, key: Uint8Array): void {
    const current = this.setOf(key);
    this.#readIndex.read(handle, () => {
      const { partitions = [] } = this.setOf(key) ?? {};
      if (sameSet(partitions, current?.partitions ?? []))
        this.#home.reply(handle, { partitions: [...partitions] });
      else this.#replica.refuse(handle, 'OVERLOADED', 'the copies of this key are being changed', 50);
    });
  }

  /** Somebody wants this key without copies: it gets none by itself for a while. */
  #suppressAutoSalt(key: Uint8Array): void {
    const { now } = this.#host;
    for (const [name, deadline] of this.#suppressedUntil)
      if (deadline <= now) this.#suppressedUntil.delete(name);
    if (this.#suppressedUntil.size < SALTS_MAX)
      this.#suppressedUntil.set(toLatin1(key), now + AUTO_SALT_SUPPRESS_MS);
  }

  /** The same by itself (salt-policy.ts), where nothing is in its way. */
  adapt(key: Uint8Array, copies: number): void {
    const existing = this.#find(key);
    const isChanging = (existing !== undefined && existing.change !== null) || this.#home.isCounter(key);
    const isBusy = !this.#leader.mayAppend || isChanging;
    if (isBusy || (copies > 0 && this.#blockingReason(key) !== '')) return;
    if (existing === undefined && (this.#suppressedUntil.get(toLatin1(key)) ?? 0) > this.#host.now) return;
    const partitions = copies === 0 ? [] : chooseCopyPartitions(key, copies, this.#host);
    if (copies > 0 && partitions.length === 0) return;
    // Spread anew, but not over fewer: the node that is missing may come back.
    if (copies > 0 && partitions.length < (existing?.copies.length ?? 0)) return;
    this.#changeSet(key, { partitions, automatic: existing?.automatic ?? true, counter: null }, null);
  }

  /** Why a key cannot get copies; empty: it can. */
  #blockingReason(key: Uint8Array): string {
    if (!this.#leader.serving) return 'the leader is not established yet';
    if (this.#find(key) === undefined && this.#home.saltedKeyCount() >= SALTS_MAX)
      return `a partition has at most ${SALTS_MAX} salted keys`;
    return this.#leader.checkProtocolSupport(SALT_PROTOCOL);
  }

  #changeSet(key: Uint8Array, set: SaltSet, handle: RequestHandle | null): void {
    const salted = this.#getOrCreate(key);
    const current = salted.copies.map(({ partition }) => partition);
    const isSame = sameSet(set.partitions, current) && set.automatic === salted.automatic;
    if (salted.change === null && current.length > 0 && isSame) {
      if (handle !== null) this.#replyUnchanged(handle, key);
      return;
    }
    for (const before of salted.change?.handles ?? [])
      this.#replica.refuse(
        before,
        'CANCELLED',
        'a newer request to change the copies of the key replaced this one',
      );
    salted.change = { set, handles: handle === null ? [] : [handle], index: 0 };
    this.requests.dropAll(salted);
    this.#propose(salted);
  }

  /** Appends what a key's copies are to become, once none of the present ones can answer. */
  #propose({ key, change, copies }: SaltedKey): void {
    if (change === null || change.index > 0 || !this.#leader.mayAppend) return;
    if (copies.some(({ state }) => state !== 'dropped')) return;
    change.index = this.#leader.append({ kind: 'salt', salted: key, set: change.set });
  }

  /** An entry was decided. */
  onDecided({ command, index }: Entry): void {
    if (command.kind !== 'salt' || command.set.counter !== null) return;
    const { salted: key, set } = command;
    const { partitions, automatic } = set;
    const salted = this.#getOrCreate(key);
    if (index < salted.inheritedIndex) return;
    const { change, copies: before } = salted;
    // Who removed a partition from the set before knew that it had no copy, and no token of that time is worth anything.
    const createCopy = change?.index === index ? droppedCopy : unknownCopy;
    salted.copies = partitions.map(
      (partition) => before.find((copy) => copy.partition === partition) ?? createCopy(partition),
    );
    salted.automatic = automatic;
    if (change?.index === index) {
      salted.change = null;
      for (const handle of change.handles) this.#home.reply(handle, { partitions: [...partitions] });
    }
    if (partitions.length === 0 && salted.change === null) this.#keys.delete(toLatin1(key));
    const event = partitions.length > 0 ? 'key_salted' : 'key_unsalted';
    const copies = partitions.join(' ');
    this.#replica.event('info', event, { automatic, copies });
    this.#resumeIfDropped(salted);
  }

  // ---------------------------------------------------------------- time

  /** Repeats orders, gives copies back, and ends what is past its deadline. */
  tick(): void {
    if (this.#keys.size === 0) return;
    this.#expire();
    for (const salted of [...this.#keys.values()]) {
      this.requests.tick(salted);
      if (salted.change !== null || salted.waitingWrites > 0) this.requests.dropAll(salted);
      this.#resumeIfDropped(salted);
      if (this.#leader.serving && !this.#leader.isPaused) this.#install(salted);
    }
  }

  #expire(): void {
    const { isPaused } = this.#leader;
    const { now } = this.#host;
    const hasEnded = ({ proposal, deadline }: BlockedWrite) =>
      deadline <= now || !this.#host.isOpen(proposal.handle);
    for (const { proposal, keys } of this.#removeWaiting((waiting) => isPaused || hasEnded(waiting))) {
      const { handle } = proposal;
      if (isPaused) this.#replica.refuse(handle, 'NOT_LEADER', 'the leader is about to change');
      else if (handle.deadline <= now)
        this.#replica.refuse(handle, 'DEADLINE_EXCEEDED', describeBlockingCopies(keys));
      else this.#replica.refuse(handle, 'UNAVAILABLE', describeBlockingCopies(keys), 250);
    }
    for (const salted of this.#keys.values()) this.#expireChange(salted);
  }

  /** Tells who has waited for too long for another set. What nobody waits for, and is not in the log yet, is given up. */
  #expireChange(salted: SaltedKey): void {
    const { change } = salted;
    if (change === null || change.handles.length === 0) return;
    const open = change.handles.filter(
      (handle) => this.#host.isOpen(handle) && handle.deadline > this.#host.now,
    );
    for (const handle of change.handles)
      if (!open.includes(handle))
        this.#failChange(change, handle, 'DEADLINE_EXCEEDED', 'the request timed out');
    change.handles = open;
    if (open.length > 0 || change.index > 0) return;
    salted.change = null;
    if (salted.copies.length === 0) this.#keys.delete(toLatin1(salted.key));
  }

  #failChange({ index }: SetChange, handle: RequestHandle, code: ErrorCode, reason: string): void {
    const message = `the copies of the key have not changed: ${reason}`;
    // What is in the log may be committed by the next leader.
    const outcome = index > 0 ? 'unknown' : 'not_applied';
    this.#replica.fail(handle, code, message, outcome);
  }

  /** The leadership ends. */
  end(): void {
    for (const { proposal } of this.#waiting) this.#replica.refuse(proposal.handle, 'NOT_LEADER', 'deposed');
    for (const { change } of this.#keys.values())
      for (const handle of change?.handles ?? []) this.#failChange(change!, handle, 'NOT_LEADER', 'deposed');
    this.#waiting = [];
    this.#keys.clear();
    this.requests.end();
  }
}

function describeBlockingCopies(keys: readonly SaltedKey[]): string {
  const blocking = keys.flatMap(({ copies }) => copies.filter(({ state }) => state !== 'dropped'));
  const where = blocking.map(({ partition }) => partition).join(', ');
  return `the leaders of partitions ${where}, which hold copies of the key, have not dropped them in time`;
}

function sameSet(a: readonly number[], b: readonly number[]): boolean {
  return a.length === b.length && a.every((partition) => b.includes(partition));
}
