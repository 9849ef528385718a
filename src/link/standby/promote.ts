/**
 * Makes a standby the primary. Nothing is replayed, because a standby is consistent after every step.
 * INVARIANT: the position is read under the fence, so no step follows it. It is stored with the ends of the cluster's own
 * logs before the first client can write.
 */
import { invalid } from '../../client/calls/index.ts';
import { maxOf, minOf } from '../../common/arrays.ts';
import { TERM_VERSION_GAP } from '../../common/limits.ts';
import type { LinkPosition } from '../../common/link-position.ts';
import { type Member, positionAt, Target } from '../stream/index.ts';
import { describeRole, reopen } from './roles.ts';

/** The result of a promotion. */
export interface Promotion {
  readonly term: number;
  /** The cluster has all writes that its primary acknowledged before this time, in Unix ms. Null if that is unknown. */
  readonly completeBefore: number | null;
  /** False if versions and fencing tokens may be lower than those that the former primary has issued. */
  readonly areVersionsHigher: boolean;
}

interface PromoteOptions {
  /** Also promotes a cluster that is not consistent, or that was deposed. */
  readonly force?: boolean;
  readonly signal: AbortSignal;
}

function resultOf({ promotion, indexes, time }: LinkPosition): Promotion {
  const { term, start } = promotion!;
  const areVersionsHigher = start !== null && minOf(start.indexes) > maxOf(indexes) + TERM_VERSION_GAP;
  return { term, completeBefore: start && time, areVersionsHigher };
}

function isConsistent({ role }: Member, position: LinkPosition | null): boolean {
  if (position === null || position.copy || position.rejoin || position.source !== role.primary!.clusterId)
    return false;
  return (
    position.promotion === undefined ||
    (position.promotion.term > role.term && position.promotion.start !== null)
  );
}

function inconsistentError({ name }: Member): Error {
  return invalid(
    `${name} is still copying, so it may lack any key and any part of a transaction; wait until it is following, or restore a backup; --force promotes it as it is`,
  );
}

/** Opens a former primary again. Its term skips the one that its successor may have. */
async function reinstate(member: Member, { force, signal }: PromoteOptions): Promise<Promotion> {
  const { kind, term } = member.role;
  if (kind === 'deposed' && !force)
    throw invalid(
      `${describeRole(member)}, and lacks the writes since then; run \`ringkeep standby rejoin\`, or add --force if that cluster is lost`,
    );
  await (kind === 'switching'
    ? reopen(member)
    : member.changeRole({ kind: 'primary', term: term + 2, primary: null }));
  await member.awaitRole(signal);
  return { term: member.role.term, completeBefore: null, areVersionsHigher: kind === 'switching' };
}

/** Promotes a standby, or completes its promotion. Resolves when all partitions take writes. Rejects with RingkeepError. */
export async function promote(standby: Member, options: PromoteOptions): Promise<Promotion> {
  const { force = false, signal } = options;
  const { kind, term, primary } = await standby.readRole();
  if (kind === 'switching' || kind === 'deposed') return reinstate(standby, options);
  const before = await new Target(standby).read(signal);
  if (primary === null) {
    if (before?.promotion?.term !== term)
      throw invalid(`${describeRole(standby)}; only a standby can be promoted`);
    await standby.awaitRole(signal);
    return resultOf(before);
  }
  if (kind === 'standby' && !force && !isConsistent(standby, before)) throw inconsistentError(standby);

  await standby.changeRole({ kind: 'promoting' });
  const start = positionAt(standby, await standby.fencedEnds(signal));
  const target = new Target(standby);
  const position = await target.read(signal);
  const isWhole = isConsistent(standby, position);
  if (!isWhole && !force) {
    await standby.changeRole({ kind: 'standby' });
    throw inconsistentError(standby);
  }
  const promoted: LinkPosition = {
    ...(isWhole ? position! : { source: primary.clusterId, indexes: [], marks: [], time: 0 }),
    promotion: { term: term + 1, start: isWhole ? start : null },
  };
  await target.write(promoted, [], signal);
  await standby.changeRole({ kind: 'primary', term: term + 1, primary: null, standbys: [primary] });
  await standby.awaitRole(signal);
  return resultOf(promoted);
}
