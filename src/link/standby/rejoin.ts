/**
 * Makes a former primary the standby of its successor (docs/internals/links.md). It can be repeated after an interruption.
 * INVARIANT: no key of the former primary changes until its lost writes are saved, or the operator has given them up.
 * INVARIANT: it becomes a standby last, because the service then raises its versions, which discards its logs.
 */
import { HistoryLostError } from '../../backup/index.ts';
import { invalid } from '../../client/calls/index.ts';
import { assert } from '../../common/errors.ts';
import { hasPassed, type LinkPosition } from '../../common/link-position.ts';
import {
  beginCopy,
  checkMarks,
  copyUntil,
  indexesOf,
  type Member,
  readRow,
  Steps,
  Target,
} from '../stream/index.ts';
import { checkPair } from './add.ts';
import { type LostWrite, lostRows, toLostWrites } from './lost-writes.ts';
import { becomeStandby, defersTo, describeRole, isFollowing, readRoles, register } from './roles.ts';

/** What `rejoin` asks of its caller. */
export interface RejoinOptions {
  /** Stores all lost writes durably, or rejects with the error of the iteration. It is called at most once. */
  readonly save: (writes: AsyncIterable<LostWrite>) => Promise<void>;
  /** Is called if the lost writes cannot be listed. It rejects to keep the former primary as it is. */
  readonly giveUp: (reason: string) => Promise<void>;
  readonly signal: AbortSignal;
}

/** What `rejoin` has done. */
export interface Rejoined {
  /** `earlier` if a previous run has dealt with the lost writes. */
  readonly lostWrites: 'saved' | 'earlier' | 'unknown';
  /** True if the service has to copy all keys. */
  readonly copiesEverything: boolean;
}

/** Resolves with false if a log is gone. */
async function hasLog(work: Promise<unknown>): Promise<boolean> {
  return work.then(
    () => true,
    (error: unknown) => (error instanceof HistoryLostError ? false : Promise.reject(error)),
  );
}

/** Returns the position from which `primary` was promoted, if it has followed `former` up to its present term. */
async function readPromoted(
  former: Member,
  primary: Member,
  signal: AbortSignal,
): Promise<LinkPosition | null> {
  const position = await new Target(primary).read(signal);
  const { term, start } = position?.promotion ?? {};
  const isSuccessor = position?.source === former.id && term === former.role.term + 1;
  return isSuccessor && term === primary.role.term && start?.source === primary.id ? position : null;
}

/** Gives the keys of the lost writes their state in the primary, and stores the position from which the service follows. */
async function undoLostWrites(
  target: Target,
  primary: Member,
  promoted: LinkPosition,
  signal: AbortSignal,
): Promise<void> {
  const start = promoted.promotion!.start!;
  const saved = target.position?.rejoin;
  assert(saved?.term === promoted.promotion!.term, 'lost writes are saved before they are undone');
  await checkMarks(primary, start.marks, signal);
  const steps = new Steps(target, signal);
  let hasUndone = false;
  for await (const rows of lostRows(target.member, promoted, saved.ends, signal)) {
    const names = [...new Set(rows.map(({ name }) => name))];
    await steps.addRows(await Promise.all(names.map((name) => readRow(primary.context, name, signal))));
    hasUndone = true;
  }
  if (steps.hasRows) await steps.flush();
  // These keys are now ahead of the others.
  const copy = hasUndone ? copyUntil(indexesOf(await primary.logEnds(signal))) : undefined;
  await target.write({ ...start, copy }, [], signal);
}

function checkRoles(former: Member, primary: Member): void {
  if (former.role.term === 0)
    throw invalid(
      `${former.name} was never a primary or a standby; \`ringkeep standby add\` links an empty cluster`,
    );
  if (former.role.term >= primary.role.term)
    throw invalid(
      `${former.name} has term ${former.role.term}, and ${primary.name} has term ${primary.role.term}; --of must name the cluster that was promoted last`,
    );
  if (former.role.kind === 'promoting') throw invalid(`${describeRole(former)}; complete that first`);
}

/** Fences a former primary, hands its lost writes back, and makes it a standby. Rejects with RingkeepError. */
export async function rejoin(former: Member, primary: Member, options: RejoinOptions): Promise<Rejoined> {
  const { save, giveUp, signal } = options;
  await readRoles(former, primary);
  await checkPair(primary, former);
  if (former.role.kind === 'standby' && defersTo(former, primary))
    return { lostWrites: 'earlier', copiesEverything: false };
  checkRoles(former, primary);
  const { term } = primary.role;
  const promoted = await readPromoted(former, primary, signal);
  if (promoted === null)
    await giveUp(`${primary.name} was not promoted from a consistent copy of ${former.name}`);
  await register(primary, former);
  await former.changeRole({ kind: 'deposed', primary: primary.entry });
  const ends = indexesOf(await former.fencedEnds(signal));
  const target = new Target(former);
  const position = await target.read(signal);
  const isRepaired =
    promoted !== null &&
    isFollowing(position, primary.id) &&
    hasPassed(position, promoted.promotion!.start!.indexes);
  let lostWrites: Rejoined['lostWrites'] = promoted === null ? 'unknown' : 'earlier';

  if (promoted !== null && !isRepaired && target.position?.rejoin?.term !== term) {
    const writes = toLostWrites(former, lostRows(former, promoted, ends, signal), signal);
    lostWrites = (await hasLog(save(writes))) ? 'saved' : 'unknown';
    if (lostWrites === 'saved')
      await target.write({ ...promoted.promotion!.start!, rejoin: { term, ends } }, [], signal);
    else await giveUp(`the log of ${former.name} from before the promotion is gone`);
  }
  const isUndone =
    isRepaired ||
    (lostWrites !== 'unknown' && (await hasLog(undoLostWrites(target, primary, promoted!, signal))));
  if (!isUndone) await beginCopy(primary, target, signal);
  await becomeStandby(former, primary);
  return { lostWrites, copiesEverything: target.position!.copy?.ends === null };
}
