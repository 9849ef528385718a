/**
 * How leases and locks are taken: a write that succeeds only while nobody has them, and in between looks at the row of whoever does. What is
 * written is for the two kinds of claims to say (lock.ts); what follows is lease.ts. Nobody stands in a line: who writes first when it is
 * free has it.
 * INVARIANT: a lease is handed out only if its time was not over when its caller gets it.
 */

import { RingkeepError } from '../../common/errors.ts';
import { LEASE_TTL_MS, LEASE_TTL_MS_MAX, LEASE_TTL_MS_MIN } from '../../common/limits.ts';
import {
  type CallOptions,
  checkOptionNames,
  type Entry,
  type Fence,
  invalid,
  isIntegerIn,
  type LeaseOptions,
  OPTION_NAMES,
  type Receipt,
  timeoutOf,
} from '../calls/index.ts';
import { CallDeadline } from './call-deadline.ts';
import type { KeyspaceContext } from './context.ts';
import { type HeldRow, ignoreRingkeepError, Lease } from './lease.ts';

/** Something that one holder can have at a time. */
export interface Claim<F extends Fence | null = Fence | null> {
  /** Writes its row if there is none, or in the place of that with version `over`, which is nobody's. */
  take(staleVersion: number, options: CallOptions): Promise<Receipt>;
  /** Reads its row. */
  read(options: CallOptions): Promise<Entry | undefined>;
  /** Whether a row is one that no holder has written, so that it would never go. */
  isOrphaned(entry: Entry): boolean;
  /** Who has it, in words. */
  describe(entry: Entry): string;
  /** The row that `take` has written as `version`. */
  held(version: number): HeldRow<F>;
  /** Removes what a `take` has written whose outcome is unknown, as far as that can be told. */
  abandon(): Promise<void>;
}

/** Pauses between two looks at a row that somebody has, ms: from the first, doubled up to the last. */
const PAUSE_MS_MIN = 10;
const PAUSE_MS_MAX = 250;

/** Half of it by chance, so that those who wait do not come together; shorter where the row's time is nearly over. */
function pauseMs(polls: number, expiresAt: number | null): number {
  const leftMs = (expiresAt ?? 0) - Date.now();
  const untilExpiryMs = leftMs > 0 ? Math.max(PAUSE_MS_MIN, leftMs) : PAUSE_MS_MAX;
  return Math.min(PAUSE_MS_MAX, PAUSE_MS_MIN * 2 ** polls, untilExpiryMs) * (0.5 + Math.random() / 2);
}

/** Returns how long a lease stays without being renewed, ms. */
function checkLeaseTtl(ttlMs: number = LEASE_TTL_MS): number {
  if (isIntegerIn(ttlMs, LEASE_TTL_MS_MIN, LEASE_TTL_MS_MAX)) return ttlMs;
  throw invalid(
    `ttlMs of a lease must be a whole number of ms, from ${LEASE_TTL_MS_MIN} to ${LEASE_TTL_MS_MAX}`,
  );
}

/**
 * Takes the claim that `claimFor` makes, renewed from then on. Resolves with null only for `tryLock`, if somebody has it. Rejects with
 * RingkeepError: DEADLINE_EXCEEDED when somebody has had it for the whole time.
 */
export async function acquire<F extends Fence | null>(
  context: KeyspaceContext,
  call: 'lease' | 'lock' | 'tryLock',
  options: LeaseOptions,
  claimFor: (ttlMs: number) => Claim<F>,
): Promise<Lease<F> | null> {
  checkOptionNames(call, options, OPTION_NAMES.lease);
  const deadline = new CallDeadline(options, timeoutOf(context, options));
  const ttlMs = checkLeaseTtl(options.ttlMs);
  const claim = claimFor(ttlMs);
  const clock = context.clock();
  for await (const staleVersion of acquireAttempts(claim, deadline, call !== 'tryLock')) {
    const takenAt = clock.now();
    const { applied, version } = await tryTake(claim, staleVersion, deadline);
    if (!applied) continue;
    const row = claim.held(version);
    if (clock.now() < takenAt + ttlMs) return new Lease(row, ttlMs, version, takenAt, clock);
    // The answer took so long that its time may be over.
    await row.remove(version);
  }
  return null;
}

async function tryTake(claim: Claim, staleVersion: number, deadline: CallDeadline): Promise<Receipt> {
  try {
    return await claim.take(staleVersion, deadline.nextOptions);
  } catch (error) {
    // Its caller will not have it, so nobody should wait for the end of its time.
    if (error instanceof RingkeepError && error.outcome !== 'not_applied')
      claim.abandon().catch(ignoreRingkeepError);
    throw error;
  }
}

/**
 * Yields whenever `take` is worth trying, with the version that it may overwrite (0: none). Ends if the claim is held and `waits` is
 * false.
 */
async function* acquireAttempts(
  claim: Claim,
  deadline: CallDeadline,
  shouldWait: boolean,
): AsyncGenerator<number> {
  yield 0;
  for (let polls = 0; ; ) {
    const entry = await claim.read(deadline.nextOptions);
    if (entry === undefined || claim.isOrphaned(entry)) {
      polls = 0;
      yield entry?.version ?? 0;
      continue;
    }
    if (!shouldWait) return;
    if (!(await deadline.pause(pauseMs(polls++, entry.expiresAt))))
      throw new RingkeepError('DEADLINE_EXCEEDED', claim.describe(entry), 'not_applied');
    // A read returns an expired row until the leader has removed it, but a write sees it as absent.
    if (entry.expiresAt !== null && entry.expiresAt <= Date.now()) yield 0;
  }
}
