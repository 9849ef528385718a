/**
 * Exchanges the roles of a primary and its standby without losing a write. It can be repeated after an interruption.
 * INVARIANT: the primary's role decides the outcome. From `switching` it goes either back to `primary`, or to `deposed`,
 * and only then is the standby promoted.
 */
import { checkSignal, pause } from '../../backup/index.ts';
import { invalid } from '../../client/calls/index.ts';
import { assert, RingkeepError } from '../../common/errors.ts';
import { SWITCH_OVER_WAIT_MS } from '../../common/limits.ts';
import { hasPassed } from '../../common/link-position.ts';
import { describeError, indexesOf, type Member, stateOf, Target } from '../stream/index.ts';
import { checkPair } from './add.ts';
import { promote } from './promote.ts';
import { rejoin } from './rejoin.ts';
import { defersTo, describeRole, isFollowing, isSuccessor, lists, readRoles, reopen } from './roles.ts';
import { copySettings } from './settings.ts';
import { raiseVersions } from './versions.ts';

const POLL_MS = 20;
const VERSIONS_POLL_MS = 200;
/** Writes are stopped only once the standby has caught up within this time. */
const CATCH_UP_MS = 2_000;

/** The result of a switch-over. */
export interface SwitchedOver {
  readonly term: number;
  /** For how long this run has left both clusters read-only, in ms. */
  readonly pausedMs: number;
}

interface SwitchOverOptions {
  /** How long to wait for the standby before writes are stopped, and again afterwards. */
  readonly waitMs?: number;
  readonly signal: AbortSignal;
}

function lateError(what: string): RingkeepError {
  return new RingkeepError('DEADLINE_EXCEEDED', `the switch-over has waited in vain for ${what}`);
}

function behindError({ name }: Member): RingkeepError {
  return lateError(`${name} to catch up; check with \`ringkeep standby status\` that the service runs`);
}

async function awaitPosition(
  primary: Member,
  standby: Member,
  ends: readonly number[],
  deadline: number,
  signal: AbortSignal,
): Promise<void> {
  for (const target = new Target(standby); ; await pause(POLL_MS, signal)) {
    const position = await target.read(signal);
    if (!isFollowing(position, primary.id) || stateOf(position) === 'gap')
      throw invalid(`${standby.name} is not following ${primary.name}; see \`ringkeep standby status\``);
    if (stateOf(position) === 'following' && hasPassed(position, ends)) return;
    if (performance.now() >= deadline) throw behindError(standby);
  }
}

/** Does all that can take long while the primary still takes writes. */
async function prepare(
  primary: Member,
  standby: Member,
  deadline: number,
  signal: AbortSignal,
): Promise<void> {
  await checkPair(primary, standby);
  for (; ; await pause(VERSIONS_POLL_MS, signal)) {
    checkSignal(signal);
    const ends = indexesOf(await primary.logEnds(signal));
    const startedAt = performance.now();
    await awaitPosition(primary, standby, ends, deadline, signal);
    const isClose = performance.now() - startedAt < CATCH_UP_MS;
    const unfinished = await raiseVersions(standby, ends);
    if (unfinished === null && isClose) return copySettings(primary, standby);
    if (performance.now() >= deadline)
      throw unfinished === null ? behindError(standby) : lateError(unfinished);
  }
}

/** Stops the primary's writes, and deposes it once the standby has them all. Otherwise reopens it. */
async function handOver(
  primary: Member,
  standby: Member,
  waitMs: number,
  signal: AbortSignal,
): Promise<void> {
  const deadline = performance.now() + waitMs;
  try {
    await primary.changeRole({ kind: 'switching', primary: standby.entry });
    await awaitPosition(primary, standby, indexesOf(await primary.fencedEnds(signal)), deadline, signal);
    // A token may have been revoked during the wait.
    await copySettings(primary, standby);
    await primary.changeRole({ kind: 'deposed' });
  } catch (error) {
    const { kind } = await primary.readRole();
    if (kind === 'deposed' && defersTo(primary, standby)) return;
    if (kind !== 'switching') throw error;
    await reopen(primary);
    await primary.awaitRole(new AbortController().signal).catch(describeError);
    const text = `${describeError(error)}; ${primary.name} takes writes again`;
    throw new RingkeepError((error as RingkeepError).code, text);
  }
}

/** Makes `standby` the primary, and `primary` its standby. The service must run. Rejects with RingkeepError. */
export async function switchOver(
  primary: Member,
  standby: Member,
  { waitMs = SWITCH_OVER_WAIT_MS, signal }: SwitchOverOptions,
): Promise<SwitchedOver> {
  await readRoles(primary, standby);
  const isPromoted = standby.role.kind === 'primary' && standby.role.term === primary.role.term + 1;
  const isDecided =
    primary.role.kind === 'deposed' &&
    defersTo(primary, standby) &&
    (isPromoted || isSuccessor(standby, primary));
  const mayBegin =
    (primary.role.kind === 'primary' || defersTo(primary, standby)) &&
    lists(primary, standby) &&
    standby.role.kind === 'standby' &&
    defersTo(standby, primary);
  if (primary.role.kind === 'standby' || !(isDecided || mayBegin))
    throw invalid(
      `${describeRole(primary)}, and ${describeRole(standby)}; name the primary first, and then its standby`,
    );
  if (primary.role.kind === 'primary') await prepare(primary, standby, performance.now() + waitMs, signal);
  if (!isDecided && standby.role.term < primary.role.term)
    await standby.changeRole({ term: primary.role.term });
  const pausedAt = performance.now();
  if (!isDecided) await handOver(primary, standby, waitMs, signal);
  assert(
    primary.role.kind === 'deposed',
    'a switch-over promotes the standby only after the primary is deposed',
  );

  // An interruption from here on would leave both clusters read-only.
  const uninterrupted = new AbortController().signal;
  const refuse = (): Promise<never> =>
    Promise.reject(
      invalid(`${primary.name} may have writes that ${standby.name} lacks; run \`ringkeep standby rejoin\``),
    );
  try {
    const { term } = await promote(standby, { signal: uninterrupted });
    const pausedMs = Math.round(performance.now() - pausedAt);
    await rejoin(primary, standby, {
      save: async (writes) => {
        for await (const _ of writes) await refuse();
      },
      giveUp: refuse,
      signal: uninterrupted,
    });
    return { term, pausedMs };
  } catch (error) {
    if (!(error instanceof RingkeepError) || error.code === 'INVALID_ARGUMENT') throw error;
    const text = `${describeError(error)}; the switch-over is unfinished, so repeat the command`;
    throw new RingkeepError(error.code, text, 'unknown', { cause: error });
  }
}
