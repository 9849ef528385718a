/**
 * Delivers the changes of one partition to a group's handler, one at a time, with retries and dead letters.
 * INVARIANT: the offset passes a change only if its handler has returned or completed it, or in the transaction that
 * stores its dead letter. It passes missing changes only after `onGap` has returned.
 */

import { firstModulusOf, ownerOf } from '../../common/cluster/partition-map.ts';
import { RingkeepError } from '../../common/errors.ts';
import { WATCH_PROGRESS_MS } from '../../common/limits.ts';
import { decodeOrBytes, encodeKey } from '../calls/index.ts';
import { BoundAbortController } from '../engine/index.ts';
import { keysOf, newId, packRow } from '../messages/index.ts';
import {
  backoffMsAfter,
  Completion,
  errorDetails,
  errorText,
  type Failure,
  OutageBackoff,
  outagesOf,
  pause,
  RETRY_PAUSE_MS,
  retryTransient,
} from '../queues/index.ts';
import { halvesIn, overlaps, unlessSplit } from '../ranges/index.ts';
import { type FeedItem, toChange, WatchFeed } from '../watches/index.ts';
import {
  type Attempts,
  GROUP_TAG,
  INITIAL_SCAN_POSITION,
  partitionKeys,
  requireDefinition,
} from './group-rows.ts';
import { HandlerSlots } from './handler-slots.ts';
import { readPhase } from './lineage.ts';
import type { ConsumerSettings, Gap, GroupChange } from './options.ts';
import type { OwnedPartitions } from './owned-partitions.ts';
import { handoverPauseMs, IDLE_OFFSET_MS, Ownership, UNSTORED_CHANGES_MAX } from './ownership.ts';

const UNFINISHED = 'the last attempt did not finish; its process may have crashed';

/** The settings and resources that the readers of one membership share. */
export interface ReaderScope {
  readonly settings: ConsumerSettings;
  readonly slots: HandlerSlots;
  /** Retries the changes that were running during a crash one at a time, so that a further crash costs only its cause an attempt. */
  readonly crashSlot: HandlerSlots;
  readonly owned: OwnedPartitions;
  /** The arguments of the running handlers with their deliveries, and those of running calls of `onGap` with null. */
  readonly running: Map<object, Completion | null>;
  /** The id of this process in the group. */
  readonly member: string;
  /** Aborted when the membership's lease is lost. */
  readonly lostSignal: AbortSignal;
  /** Aborted when the membership is ending, after which the others take its partitions without their release. */
  readonly leaveSignal: AbortSignal;
  report(error: unknown, change?: GroupChange): void;
}

/** An error that must stop the consumer, whatever its code. */
class GapError extends Error {}

/** The reader of one partition. */
export class PartitionReader {
  readonly #scope: ReaderScope;
  readonly #settings: ConsumerSettings;
  readonly #partition: number;
  readonly #signal: AbortSignal;
  /** Keeps the retried dead letters of the partition apart from its changes. */
  readonly #turn = new HandlerSlots(1);
  /** The number of further changes whose attempts are stored before they begin. */
  #suspects = 0;
  /** The result of an attempt that is stored as unfinished, because the write of its result has failed. */
  #unstored: { readonly attempts: Attempts; readonly storedCount: number } | null = null;
  readonly #outageBackoff = new OutageBackoff();

  /** Creates a reader that ends when `signal` is aborted, as soon as its handler has. */
  constructor(scope: ReaderScope, partition: number, signal: AbortSignal) {
    this.#scope = scope;
    this.#settings = scope.settings;
    this.#partition = partition;
    this.#signal = signal;
  }

  /** Reads until the signal is aborted, and then releases the partition. Rejects with a fatal error. */
  async run(): Promise<void> {
    try {
      await retryTransient(() => this.#ownWhileActive(), this.#signal, this.#scope.report);
    } catch (error) {
      if (error instanceof GapError) throw error.cause;
      if (!this.#signal.aborted) throw error;
    }
    // The next reader waits for as long as a living member owns the partition, so a release must not be lost.
    const { member, leaveSignal, report } = this.#scope;
    const disown = (): Promise<void> => Ownership.disown(this.#settings.context, this.#partition, member);
    if (leaveSignal.aborted) return;
    await retryTransient(disown, leaveSignal, report).catch((error: unknown) => {
      if (!leaveSignal.aborted) throw error;
    });
  }

  async #ownWhileActive(): Promise<void> {
    for (let tries = 0; !this.#signal.aborted; tries++) {
      const definition = await requireDefinition(this.#settings);
      const phase = await readPhase(this.#settings.context, definition, this.#partition);
      if (phase === 'active') await this.#own(definition.origin);
      // A finished partition becomes active again if the group is restored.
      else await pause(phase === 'pending' ? handoverPauseMs(tries) : IDLE_OFFSET_MS, this.#signal);
    }
  }

  async #own(origin: string): Promise<void> {
    const { context } = this.#settings;
    const ownership = await Ownership.acquire(context, this.#partition, this.#scope.member, this.#signal);
    if (ownership === null) return;
    // A change that crashes its process leaves no error behind. It is among those whose offset was not stored.
    if (ownership.followsCrash) this.#suspects = UNSTORED_CHANGES_MAX + 1;
    try {
      if (ownership.offset.origin !== origin) await this.#restart(ownership, origin, 'restored');
      const owned = { partition: this.#partition, ownership, turn: this.#turn, signal: this.#signal };
      while (!(await this.#scope.owned.during(owned, () => this.#read(ownership)))) {
        // A cluster that has become a standby discards its log. That is no gap of the group, and this write fails there.
        await ownership.store(ownership.offset);
        await this.#restart(ownership, origin, 'too_old');
        await pause(RETRY_PAUSE_MS, this.#signal);
      }
    } catch (error) {
      if (!(this.#signal.aborted || error instanceof GapError)) throw error;
      await ownership.release().catch(() => undefined);
      throw error;
    }
    await ownership.release();
  }

  /** Reports a gap and moves the offset to the current entries, or stops the consumer. */
  async #restart(ownership: Ownership, origin: string, reason: Gap['reason']): Promise<void> {
    const { context, group, onGap } = this.#settings;
    const partition = this.#partition;
    const gap = { partition, reason };
    this.#scope.running.set(gap, null);
    try {
      if (onGap === null) throw gapError(group, gap);
      await onGap(gap);
    } catch (cause) {
      throw new GapError('the consumer stops at a gap', { cause });
    } finally {
      this.#scope.running.delete(gap);
    }
    const gaps = ownership.offset.gaps + 1;
    // The initial scan must include the keys of all children that have no offset yet. It passes their splits at once.
    const modulus =
      reason === 'too_old'
        ? ownership.offset.modulus
        : firstModulusOf(partition, context.cluster.basePartitions);
    await ownership.store({ origin, position: INITIAL_SCAN_POSITION, attempts: null, gaps, modulus });
  }

  /**
   * Resolves with true when the signal is aborted or the partition has no keys of the group any more, and with false if
   * the offset is no longer in the log.
   */
  async #read(ownership: Ownership): Promise<boolean> {
    const { source: context, range } = this.#settings;
    const signal = this.#signal;
    const options = {
      context,
      range,
      keysOnly: false,
      isPerPartition: true,
      isResumed: true,
      signal,
      onRetry: this.#scope.report,
    };
    const slice = { partition: this.#partition, modulus: ownership.offset.modulus };
    if (!overlaps(range, slice)) return true;
    using feed = new WatchFeed(slice, options, ownership.offset.position);
    while (!signal.aborted) {
      let items: FeedItem[] | null;
      try {
        items = await unlessSplit(feed.next(WATCH_PROGRESS_MS));
      } catch (error) {
        if (error instanceof RingkeepError && error.code === 'TOO_OLD') return false;
        throw error;
      }
      if (items === null) {
        const child = halvesIn(range, slice).find(({ partition }) => partition !== slice.partition);
        if (!(await this.#turn.take(signal))) return true;
        await ownership.passSplit(feed.position, child?.partition).finally(() => this.#turn.free());
        return this.#read(ownership);
      }
      for (const item of items) if (!(await this.#deliver(ownership, item))) return true;
      ownership.follow(feed.position);
    }
    return true;
  }

  /** Moves the offset past a change. Resolves with false if the signal is aborted first. */
  async #deliver(ownership: Ownership, item: FeedItem): Promise<boolean> {
    const { version } = item.change;
    for (;;) {
      const before = this.#attemptsOf(version, ownership);
      if (before.count >= this.#settings.attemptsMax) {
        await this.#storeDeadLetter(ownership, item, before);
        return true;
      }
      if (before.retryAt > 0) await this.#waitUntil(ownership, before.retryAt);
      const { slots, crashSlot } = this.#scope;
      const signal = this.#signal;
      const attempt = (): Promise<boolean> => slots.run(() => this.#attempt(ownership, item, before), signal);
      if (!this.#turn.takeIfFree() && !(await this.#turn.take(signal))) return false;
      try {
        const isHandled = await (before.error === UNFINISHED ? crashSlot.run(attempt, signal) : attempt());
        if (isHandled || signal.aborted) return isHandled;
      } finally {
        this.#turn.free();
      }
    }
  }

  /** Returns the attempts of the next change, given the stored ones. */
  #attemptsOf(version: number, { offset, clock }: Ownership): Attempts {
    const stored = offset.attempts;
    const unstored = this.#unstored;
    this.#unstored = null;
    if (stored?.version !== version) return { version, count: 0, error: '', retryAt: 0 };
    const isSameAttempt = unstored?.attempts.version === version && unstored.storedCount === stored.count;
    if (isSameAttempt) return unstored.attempts;
    const { startedAt, ...attempts } = stored;
    const isCutOff =
      stored.error === UNFINISHED &&
      startedAt !== undefined &&
      this.#hasSeenOutage(clock.latest() - startedAt);
    return isCutOff ? { ...attempts, count: attempts.count - 1 } : attempts;
  }

  /** Returns whether the offset or the leases were unavailable in the last `ms`, which explains an unfinished attempt. */
  #hasSeenOutage(ms: number): boolean {
    const { context } = this.#settings;
    const since = context.clock().now() - ms;
    const keys = [partitionKeys(context, this.#partition).offset, GROUP_TAG];
    return keys.some((key) => outagesOf(context).hasSeen(since, ownerOf(encodeKey(key), context.cluster)));
  }

  /** Calls the handler once. Resolves with whether the offset has passed the change. */
  async #attempt(ownership: Ownership, item: FeedItem, before: Attempts): Promise<boolean> {
    const count = before.count + 1;
    if (this.#suspects-- > 0 || before.count > 0) {
      const attempts = {
        ...before,
        count,
        error: UNFINISHED,
        details: '',
        startedAt: ownership.clock.earliest(),
      };
      await ownership.store({ ...ownership.offset, attempts });
    }
    ownership.throwIfLost();
    if (this.#signal.aborted) return this.#giveBack(ownership, before);
    const { completion, failure } = await this.#runHandler(ownership, item, count);
    if (completion.isCompleted) return true;
    if (completion.isInterrupted) return this.#giveBack(ownership, before);
    if (failure === null) {
      await ownership.advance(item.position);
      return true;
    }
    const attempts = this.#attemptsAfter(ownership, before, failure, await completion.isOutage(failure));
    const isPermanent = failure.retry === 'never';
    this.#unstored = { attempts, storedCount: count };
    if (isPermanent) await this.#storeDeadLetter(ownership, item, attempts);
    else await ownership.store({ ...ownership.offset, attempts });
    this.#unstored = null;
    return isPermanent;
  }

  /** Takes back the record of an attempt that does not count. The release of the partition stores that. */
  #giveBack(ownership: Ownership, before: Attempts): false {
    if (ownership.offset.attempts !== null) ownership.offset = { ...ownership.offset, attempts: before };
    return false;
  }

  async #runHandler(
    ownership: Ownership,
    item: FeedItem,
    attempt: number,
  ): Promise<{ completion: Completion; failure: Failure | null }> {
    const { settings, lostSignal, running, report } = this.#scope;
    const controller = new BoundAbortController();
    const completion = new Completion(
      settings.context,
      (body, options) => ownership.complete(settings.transactionContext, item.position, body, options),
      (reason) => controller.abort(reason),
    );
    const change: GroupChange = {
      ...toChange(item.change, this.#partition, item.initial, decodeOrBytes),
      late: false,
      attempt,
      // Node.js creates the signal on first use, and most handlers never use it.
      get signal() {
        return controller.signal;
      },
      complete: completion.complete,
    };
    const onLost = (): void => controller.abort(lostSignal.reason);
    if (lostSignal.aborted) onLost();
    lostSignal.addEventListener('abort', onLost);
    running.set(change, completion);
    const failure = await completion.run(() => settings.handler(change), settings.handlerTimeoutMs);
    running.delete(change);
    lostSignal.removeEventListener('abort', onLost);
    if (failure !== null) report(failure.error, change);
    return { completion, failure };
  }

  #attemptsAfter(
    { clock }: Ownership,
    before: Attempts,
    { error, retry }: Failure,
    isOutage: boolean,
  ): Attempts {
    const settings = this.#settings;
    const count = isOutage ? before.count : before.count + 1;
    const backoffMs = isOutage ? this.#outageBackoff.nextMs(settings) : backoffMsAfter(settings, count);
    const retryAt = clock.latest() + (typeof retry === 'number' ? retry : backoffMs);
    return { ...before, count, error: errorText(error), details: errorDetails(error), retryAt };
  }

  async #waitUntil(ownership: Ownership, time: number): Promise<void> {
    const { clock } = ownership;
    const signal = this.#signal;
    while (!signal.aborted && clock.earliest() < time) {
      await new Promise<void>((resolve) => {
        const end = (): void => {
          cancel();
          signal.removeEventListener('abort', end);
          resolve();
        };
        const cancel = this.#settings.context
          .clock()
          .after(Math.min(time - clock.earliest(), IDLE_OFFSET_MS), end);
        signal.addEventListener('abort', end);
      });
      // This write fails if an operator has reset the group in the meantime.
      if (!signal.aborted && clock.earliest() < time) await ownership.store(ownership.offset);
    }
  }

  async #storeDeadLetter(
    ownership: Ownership,
    item: FeedItem,
    { count, error, details }: Attempts,
  ): Promise<void> {
    const { change, initial, position } = item;
    const partition = this.#partition;
    const { type } = toChange(change, partition, initial, null);
    const { key, version, expiresAt, transaction = '' } = change;
    const id = newId();
    const row = {
      id,
      attempts: count,
      time: ownership.clock.earliest(),
      body: change.value.length,
      group: '',
      sequence: 0,
      error,
      details,
      change: { type, key, version, partition, expiresAt, initial, transaction },
    };
    await ownership.store({ ...ownership.offset, position, attempts: null }, (rows) => {
      rows.put(keysOf(0).dead(id), packRow(row));
      rows.putBody(keysOf(0).body(id), change);
    });
  }
}

function gapError(group: string, { partition, reason }: Gap): RingkeepError {
  const cause =
    reason === 'too_old'
      ? 'the log no longer reaches back to its offset'
      : 'its offset was restored from a backup, was lost in the promotion of a standby, or is missing';
  const text =
    `the group ${JSON.stringify(group)} cannot continue in partition ${partition}, because ${cause}; ` +
    'pass the option onGap to start again from the current entries, or run `ringkeep group reset`';
  return new RingkeepError('TOO_OLD', text, 'not_applied', { partition });
}
