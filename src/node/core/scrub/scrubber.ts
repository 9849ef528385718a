/**
 * The replica's part of the scrub (docs/internals/protocol.md, "Scrub"): a log entry names an index; every replica that decides it hashes
 * its rows as of exactly that index, verifying every checksum on the way, and tells the leader; the leader compares
 * (round.ts). It finds what nobody reads: cold values that have rotted, and replicas that have diverged. How fast
 * it reads is for the node to say (scheduler.ts).
 * INVARIANT: a replica that meets a damaged row is damaged, whatever the others say; its leader is told before.
 */
import { keyAfter, NO_BYTES } from '../../../common/bytes.ts';
import { SCRUB_PROGRESS_MS } from '../../../common/limits.ts';
import { hashBytes } from '../../../common/native-hash.ts';
import type { Scrub } from '../../../wire/protocol/index.ts';
import type { StoreRow, StoreView } from '../../store/index.ts';
import type { Replica } from '../replication/index.ts';
import {
  DamagedRowError,
  relativeKey,
  storeRange,
  TABLE_EPOCHS,
  TABLE_EXPIRIES,
  TABLE_RESULTS,
  TABLE_VALUES,
  verifyRow,
} from '../state/index.ts';
import type { ScrubRound } from './round.ts';
import type { ScrubReader, ScrubScheduler } from './scheduler.ts';

/** Hashes the values, results, expiries and starts of epochs of one replica at one index, a chunk at a time. */
class Scrubber implements ScrubReader {
  readonly index: number;
  rows = 0;
  bytes = 0;
  readonly #replica: Replica;
  readonly #scheduler: ScrubScheduler;
  readonly #done: (hash: string) => void;
  /** What is left to read; the first one at present. */
  #ranges: { readonly from: Uint8Array; readonly to: Uint8Array }[];
  #view: StoreView | null = null;
  #reading = false;
  #closed = false;
  #hash: Uint8Array = NO_BYTES;
  /** What it may read next; 0: nothing yet. */
  #granted = 0;

  /** Call while the entry at `index` is the last decided one: the view is opened behind it. */
  constructor(replica: Replica, scheduler: ScrubScheduler, index: number, done: (hash: string) => void) {
    this.#replica = replica;
    this.index = index;
    this.#scheduler = scheduler;
    this.#done = done;
    const { partition, machine } = replica;
    const { from } = storeRange(partition, machine.generation, TABLE_VALUES);
    const { to } = storeRange(partition, machine.generation, TABLE_RESULTS);
    const otherRanges = [TABLE_EXPIRIES, TABLE_EPOCHS].map((table) =>
      storeRange(partition, machine.generation, table),
    );
    this.#ranges = [{ from, to }, ...otherRanges];
    scheduler.register(this);
    machine.openView('scrub', (error, _mark, view) => {
      if (error !== null || view === undefined) return;
      if (this.#closed) replica.host.store({ kind: 'closeView', view });
      else this.#view = view;
    });
  }

  get ready(): boolean {
    return this.#view !== null && !this.#reading && this.#granted === 0 && this.#ranges.length > 0;
  }

  get isRunning(): boolean {
    return !this.#closed;
  }

  grant(bytes: number): void {
    this.#granted = bytes;
  }

  /** Goes on with the next chunk. */
  tick(): void {
    const view = this.#view;
    const granted = this.#granted;
    const [range] = this.#ranges;
    if (view === null || range === undefined || this.#reading || this.#closed || granted === 0) return;
    this.#reading = true;
    this.#granted = 0;
    this.#replica.host.store({
      kind: 'readView',
      view,
      ...range,
      bytesMax: granted,
      done: (error, page) => {
        this.#reading = false;
        this.#account(granted, page?.rows ?? []);
        if (this.#closed) return;
        if (error?.code === 'ESTALE') return this.#onViewRevoked();
        if (error !== null) return this.#replica.onReadError('a scrub', error);
        if (page !== undefined) this.#hashPage(page.rows, page.more);
      },
    });
  }

  /** Ends without a hash after the store has revoked the view. The leader then counts this replica as not answering. */
  #onViewRevoked(): void {
    this.#replica.event('warn', 'view_revoked', { purpose: 'scrub', index: this.index });
    this.close();
  }

  /** What was granted is an estimate: a page may be shorter, and one of a single long row is longer. */
  #account(granted: number, rows: readonly StoreRow[]): void {
    let bytes = 0;
    for (const { key, value } of rows) bytes += key.byteLength + value.byteLength;
    this.rows += rows.length;
    this.bytes += bytes;
    this.#scheduler.recordRead(granted, bytes);
  }

  #hashPage(rows: readonly StoreRow[], more: boolean): void {
    try {
      for (const { key, value } of rows) this.#hashRow(relativeKey(key), value);
    } catch (error) {
      if (!(error instanceof DamagedRowError)) throw error;
      return this.#replica.markDamaged(`found in a scrub: ${error.message}`);
    }
    const last = rows[rows.length - 1];
    const [range, ...otherRanges] = this.#ranges;
    if (more && last !== undefined && range !== undefined) {
      this.#ranges = [{ from: keyAfter(last.key), to: range.to }, ...otherRanges];
      return;
    }
    this.#ranges = otherRanges;
    if (otherRanges.length > 0) return;
    this.close();
    this.#done(Buffer.from(this.#hash).toString('hex'));
  }

  /** Chained row by row: the pages that a store makes differ between replicas. */
  #hashRow(relative: Uint8Array, value: Uint8Array): void {
    verifyRow(relative, value);
    const next = Buffer.alloc(8);
    next.writeBigUInt64BE(hashBytes(Buffer.concat([this.#hash, relative, value])));
    this.#hash = next;
  }

  /** Stops and frees the view. Idempotent. */
  close(): void {
    if (this.#closed) return;
    this.#closed = true;
    const { host } = this.#replica;
    this.#scheduler.unregister(this, this.#granted);
    if (this.#view !== null) host.store({ kind: 'closeView', view: this.#view });
    this.#view = null;
  }
}

/** The scrubs of one replica: at most one at a time, the newest. */
export class ReplicaScrubs {
  readonly #replica: Replica;
  readonly #scheduler: ScrubScheduler;
  readonly #round: () => ScrubRound | null;
  #scrubber: Scrubber | null = null;
  #nextReportAt = 0;

  /** `round`: that of this replica's own leadership; null while it follows. */
  constructor(replica: Replica, scheduler: ScrubScheduler, round: () => ScrubRound | null) {
    this.#replica = replica;
    this.#scheduler = scheduler;
    this.#round = round;
  }

  /** The entry at `index` was just decided. */
  start(index: number): void {
    const { host } = this.#replica;
    this.close();
    this.#nextReportAt = host.now + SCRUB_PROGRESS_MS;
    this.#scrubber = new Scrubber(this.#replica, this.#scheduler, index, (hash) =>
      this.#report({ index, hash }),
    );
  }

  get isIdle(): boolean {
    return this.#scrubber?.isRunning !== true;
  }

  tick(): void {
    const scrubber = this.#scrubber;
    const { host } = this.#replica;
    if (scrubber === null) return;
    if (scrubber.isRunning && host.now >= this.#nextReportAt) {
      this.#nextReportAt = host.now + SCRUB_PROGRESS_MS;
      this.#report({ underWay: scrubber.index });
    }
    scrubber.tick();
  }

  /** The replica is about to stop counting, whoever has found the damage: the scrub need not wait for its hash. */
  onDamaged(): void {
    if (this.#scrubber?.isRunning === true) this.#report({ index: this.#scrubber.index, damaged: true });
    this.close();
  }

  #report(fields: Partial<Scrub>): void {
    const replica = this.#replica;
    const { meta, currentLeader } = replica;
    const { rows = 0, bytes = 0 } = this.#scrubber ?? {};
    const scrub = { index: 0, hash: '', damaged: false, underWay: 0, rows, bytes, ...fields };
    const round = this.#round();
    if (round !== null) return round.onReport(meta.replica, scrub);
    if (currentLeader === null || !replica.promiseDurable) return;
    replica.send(currentLeader, meta.promiseEpoch, { body: 'scrub', scrub });
  }

  /** Takes a follower's news as leader, and the leader's verdict as follower. */
  onMessage(from: string, epoch: number, scrub: Scrub): void {
    const { meta, currentLeader } = this.#replica;
    if (epoch !== meta.promiseEpoch) return;
    const round = this.#round();
    if (round !== null) return round.onReport(from, scrub);
    if (!scrub.damaged || from !== currentLeader?.id || this.#scrubber?.index !== scrub.index) return;
    this.#replica.markDamaged(`its rows at ${scrub.index} differ from those of a quorum`);
  }

  close(): void {
    this.#scrubber?.close();
  }
}
