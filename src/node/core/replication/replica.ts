/**
 * The state of one replica, which all its roles and services are given: its promise, its log, its state machine, and its way out for
 * messages and refusals. It knows none of those who work on it (follower.ts, leader.ts, reads, hot keys); ../replica-driver.ts does.
 * freshness.ts tracks how stale the replica's state may be.
 * INVARIANT: the promise never decreases and is durable before anything that relies on it leaves; a damaged replica answers nothing.
 */

import type { DiskError } from '../../../common/disk/disk.ts';
import {
  assert,
  type ErrorCode,
  type ErrorDetails,
  type Outcome,
  RingkeepError,
} from '../../../common/errors.ts';
import type { PartitionRecord, Replica as ReplicaName } from '../../../common/topology.ts';
import type { Page, PageRange } from '../../store/index.ts';
import type { ReplicaMeta } from '../../wal/index.ts';
import type { CoreEvent, Host, PeerBody, RequestHandle } from '../host/index.ts';
import {
  type Entry,
  guardLostKey,
  Machine,
  type MachineHooks,
  type MachineState,
  type ReplicaLog,
  storeRange,
  UnknownEntryError,
  type WriteResult,
} from '../state/index.ts';
import { Freshness } from './freshness.ts';

/** What happens to a replica that its roles and services have to follow. */
export interface ReplicaEvents {
  /** `result` is null for entries without a request id. */
  onDecided(entry: Entry, result: WriteResult | null): void;
  /** It leads no more. */
  onDeposed(): void;
  /** Its machine is about to be replaced by that of a snapshot. */
  onSnapshotSwitch(): void;
  /** It is about to be marked as damaged. */
  onDamaged(reason: string): void;
}

/** What a replica knows of its own leader's role. */
export interface LeaderRole {
  readonly epoch: number;
  readonly requests: number;
  minMatch(): number;
}

/** What a replica begins with. */
export interface ReplicaInit {
  readonly meta: ReplicaMeta;
  readonly log: ReplicaLog;
  readonly state: MachineState;
}

/** One replica of one partition on this node. */
export class Replica {
  readonly partition: number;
  readonly host: Host;
  readonly log: ReplicaLog;
  readonly freshness = new Freshness();
  meta: ReplicaMeta;
  machine: Machine;
  /** The newest record seen of this partition. */
  record: PartitionRecord | null = null;
  leading: LeaderRole | null = null;
  /** The leader that was last heard of in the promised epoch; null while this replica leads itself, or knows of none. */
  currentLeader: ReplicaName | null = null;
  /** What the store's tables hold of its rows, about, as the node was last told. */
  rowsBytes = 0;
  /** The node has dropped it: late answers of the store concern nobody, least of all the partition's next replica. */
  retired = false;
  /** Keys and values that have come of the snapshot that is being installed; null: none is. */
  snapshotBytes: number | null = null;
  /** Set by whoever keeps a read waiting, who must be listed in the driver's `#readsWait`: only then are reads looked at when entries are decided. */
  hasReads = false;
  readonly #events: ReplicaEvents;
  /** Bytes of entries that it was filled with by the log. */
  #logBytes = 0;
  /** The WAL record that holds `meta`. */
  #metaLsn = 0;
  /** Cleared once the switch to a snapshot is durable. */
  #oldGeneration: { readonly lsn: number; readonly generation: number } | null = null;
  /** The last entry that the start has found. */
  readonly #recoveredIndex: number;

  constructor(host: Host, { meta, log, state }: ReplicaInit, events: ReplicaEvents) {
    this.host = host;
    this.partition = log.partition;
    this.meta = meta;
    this.log = log;
    this.#events = events;
    this.#recoveredIndex = this.log.lastIndex;
    this.machine = new Machine(this.partition, meta.generation, state, this.#hooks());
  }

  #hooks(): MachineHooks {
    const { host, partition } = this;
    return {
      store: (effect) => host.store(effect),
      read: (read, isWanted) => host.read(isWanted ? guardLostKey(this.meta, read) : read, isWanted),
      onDecided: this.#events.onDecided,
      onApplied: (index) => {
        assert(
          index <= this.log.commitIndex && index <= this.log.durableIndex,
          'applied is committed and durable',
        );
        // Everybody has it: kept any longer, it would only grow old in memory. Who comes back later is served from the WAL.
        this.log.evict(Math.min(index, this.leading?.minMatch() ?? index), 0);
        this.log.evict(index, host.logCacheBytes);
        this.machine.outcomes.evict(Math.min(index, this.log.firstInMemory - 1));
        host.markDirty(partition);
      },
      countClientBytes: (bytes) => host.countClientBytes(bytes),
      resume: () => host.markDirty(partition),
      onDamaged: (reason) => this.markDamaged(reason),
    };
  }

  /** Whether it may answer anything at all. */
  get usable(): boolean {
    return !this.meta.damaged;
  }

  /** The promise, and whatever else `meta` says, is fsynced. */
  get promiseDurable(): boolean {
    return this.#metaLsn <= this.host.durableLsn;
  }

  /** Replaces the durable state; effective at once, relied on by others only when fsynced. */
  setMeta(meta: ReplicaMeta): void {
    assert(meta.promiseEpoch >= this.meta.promiseEpoch, 'a promise never decreases');
    assert(!this.retired, 'a dropped replica writes nothing any more');
    this.meta = meta;
    this.#metaLsn = this.host.appendWal({ type: 'meta', partition: this.partition, meta });
    this.markDirty();
  }

  /** Stops leading; the promise stays. */
  stepDown(reason: string): void {
    if (this.leading === null) return;
    const { epoch } = this.leading;
    this.leading = null;
    this.#events.onDeposed();
    this.event('info', 'leader_stepped_down', { epoch, reason });
    this.markDirty();
  }

  // ---------------------------------------------------------------- the log

  /** The WAL is durable further. */
  onDurable(): void {
    if (this.#oldGeneration !== null && this.#oldGeneration.lsn <= this.host.durableLsn) {
      this.host.store({ kind: 'clear', ...storeRange(this.partition, this.#oldGeneration.generation) });
      this.#oldGeneration = null;
    }
    this.log.advanceDurable(this.host.durableLsn);
    this.markDirty();
  }

  /** Waits for an fsync: a record of it is not durable yet. */
  get awaitsDurable(): boolean {
    return this.log.durableIndex < this.log.lastIndex || !this.promiseDurable || this.#oldGeneration !== null;
  }

  /**
   * A voter that has promised `promise` knows an entry to be committed. If ours at that index has the same epoch, it is that
   * entry, and all before it are the same, too. Not from above the own promise: a leader below it may lack the entry, and still
   * send. A leader counts for itself.
   */
  learnCommitted(promise: number, index: number, epoch: number): void {
    const { log, meta } = this;
    if (this.leading !== null || promise > meta.promiseEpoch || index <= log.commitIndex) return;
    if (log.epochAt(index) !== epoch) return;
    log.commitIndex = index;
    this.markDirty();
  }

  /** Decides what is committed and durable here. */
  decide(): void {
    const { log } = this;
    const limit = Math.min(log.commitIndex, log.durableIndex);
    if (limit <= this.machine.decidedIndex) return;
    const stepLimit = this.#replayLimit(limit);
    try {
      this.machine.advance(log, stepLimit);
    } catch (error) {
      if (!(error instanceof UnknownEntryError)) throw error;
      return this.markDamaged(`this version cannot decode a log entry: ${error.message}`);
    }
    // The end of the store's batch asks for the next step.
    if (stepLimit < limit) this.machine.flush();
    else this.machine.flushIfLarge();
  }

  /** Entries that the start has found in the log are still to be decided. */
  get isReplaying(): boolean {
    return this.usable && this.machine.decidedIndex < Math.min(this.#recoveredIndex, this.log.lastIndex);
  }

  /** What a crash has left to be decided again goes in steps: all at once, it keeps heartbeats back until the node counts as dead. */
  #replayLimit(limit: number): number {
    const last = Math.min(limit, this.#recoveredIndex);
    let bytes = 0;
    for (let index = this.machine.appliedIndex + 1; index < last; index++) {
      bytes += this.log.at(index)!.bytes.length;
      if (bytes >= this.host.options.appendBytesTarget) return index;
    }
    return limit;
  }

  // ---------------------------------------------------------------- being filled

  get isLearner(): boolean {
    return this.record?.learners.some(({ id }) => id === this.meta.replica) === true;
  }

  /** Bytes that have come of what it is being filled with: of a snapshot, or of the log where no snapshot was needed; 0: it is not. */
  get copiedBytes(): number {
    if (this.snapshotBytes !== null) return this.snapshotBytes;
    return this.isLearner && this.meta.baseIndex === 0 ? this.#logBytes : 0;
  }

  /** Whether what it is filled with may come now: to a voter in any case, as long as the disk takes anything. */
  get hasTransferHeadroom(): boolean {
    return !this.isLearner || !this.host.diskHeadroom.isExhausted;
  }

  /** Counts what has come by the log, if it is being filled. */
  countReceivedLogBytes(bytes: number): void {
    if (bytes === 0 || !this.isLearner) return;
    this.#logBytes += bytes;
    this.host.transfers.receivedLogBytes += bytes;
  }

  /** Switches to an installed snapshot; a matching suffix of the log is kept. */
  switchToSnapshot(generation: number, state: MachineState): void {
    const { index, epoch, logTime } = state.mark;
    const old = this.meta.generation;
    assert(this.leading === null, 'the parts of a leadership keep the machine that it began with');
    assert(this.meta.promiseEpoch >= epoch, 'the promise is at or above every entry, snapshots included');
    this.setMeta({ ...this.meta, generation, baseIndex: index, baseEpoch: epoch });
    this.log.rebase(index, epoch, logTime);
    this.#events.onSnapshotSwitch();
    this.machine.close();
    this.machine = new Machine(this.partition, generation, state, this.#hooks());
    this.#oldGeneration = { lsn: this.#metaLsn, generation: old };
  }

  // ---------------------------------------------------------------- damage

  /** Ends what must not go on after a failed read: EIO says that bytes are bad; anything else ends the process. */
  onReadError(subject: string, error: DiskError): void {
    if (error.code !== 'EIO') throw error;
    this.markDamaged(`${subject} cannot be read: ${error.message}`);
  }

  /** Stops counting: answers and confirms nothing until it has been replaced. */
  markDamaged(reason: string): void {
    if (!this.usable || this.retired) return;
    this.#events.onDamaged(reason);
    this.setMeta({ ...this.meta, damaged: true });
    this.event('error', 'replica_damaged', { reason });
  }

  // ---------------------------------------------------------------- effects

  /** Asks for a flush before the effects are taken. */
  markDirty(): void {
    this.host.markDirty(this.partition);
  }

  /** Sends to another replica: of this partition, unless one is named. */
  send(to: ReplicaName, epoch: number, body: PeerBody, partition = this.partition): void {
    this.host.send(partition, epoch, this.meta.replica, to, body);
  }

  event(level: CoreEvent['level'], event: string, fields?: object): void {
    this.host.event({ level, event, partition: this.partition, ...fields });
  }

  /** Ends a request with an error that names this partition. */
  fail(
    handle: RequestHandle,
    code: ErrorCode,
    message: string,
    outcome: Outcome,
    details?: ErrorDetails,
  ): void {
    this.host.fail(
      handle,
      new RingkeepError(code, message, outcome, { partition: this.partition, ...details }),
    );
  }

  /** Ends a request that has had no effect. */
  refuse(handle: RequestHandle, code: ErrorCode, message: string, retryAfterMs = 0): void {
    this.fail(handle, code, message, 'not_applied', { retryAfterMs });
  }

  /** The same, and says who leads. */
  redirect(handle: RequestHandle, code: ErrorCode, message: string, details?: ErrorDetails): void {
    this.fail(handle, code, message, 'not_applied', { leader: this.record?.leader?.node, ...details });
  }

  /** Reads one page of the decided state. Neither an error nor a page: no view could be opened. */
  readPage(range: PageRange, done: (error: DiskError | null, page?: Page) => void): void {
    this.machine.openView('page', (failure, _mark, view) => {
      if (failure !== null || view === undefined) return done(null);
      const close: typeof done = (error, page) => {
        this.host.store({ kind: 'closeView', view });
        done(error, page);
      };
      this.host.store({ kind: 'readView', view, ...range, done: close });
    });
  }
}
