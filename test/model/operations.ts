/**
 * The model of single writes: the effect of each on a key, whether it is sent alone, in a batch or in a
 * transaction.
 */
import type { BatchConditions, BatchOperation } from '../../src/client/index.ts';
import type { Actor } from './actor.ts';
import { contentOf, type Read, type State, seenByWrites, type Write } from './history.ts';
import { type Document, type Life, type Slot, ttlOf } from './keys.ts';

/** Returns true if a condition holds in a state. */
export function holds(
  { ifAbsent, ifExists, ifVersion }: BatchConditions,
  { content, version }: State,
): boolean {
  if (ifVersion !== undefined) return content !== null && version === ifVersion;
  return ifAbsent ? content === null : !ifExists || content !== null;
}

/** Draws a condition, or none. A version is the latest that the journal has, and so often the current one. */
export function drawCondition(actor: Actor, slot: Slot): BatchConditions {
  if (actor.chance(0.6)) return {};
  const ifVersion = actor.world.journal.latest(slot)?.version ?? 1;
  return actor.pick([{ ifAbsent: true }, { ifExists: true }, { ifVersion }]);
}

/** Returns the claim that a condition has held, or has failed. */
export function sawCondition(slot: Slot, condition: BatchConditions, hasHeld: boolean): Read {
  return {
    slot,
    saw: `${JSON.stringify(condition)} ${hasHeld ? 'hold' : 'fail'}`,
    accepts: (state) => seenByWrites(state).some((seen) => holds(condition, seen) === hasHeld),
  };
}

export function putOf(
  slot: Slot,
  value: Document,
  life: Life = 'forever',
  condition: BatchConditions = {},
): Write {
  const content = contentOf(value, life);
  const isBlind = life === 'forever' && Object.keys(condition).length === 0;
  return {
    slot,
    type: 'put',
    token: content.token,
    isBlind,
    next: (before) => (holds(condition, before) ? content : undefined),
  };
}

/** Turns a put into one with `keepTtl`, whose own time to live applies only to a new key. */
export function keepingLife(put: Write): Write {
  const next: Write['next'] = (before) => {
    const content = put.next(before);
    return content && { ...content, life: before.content?.life ?? content.life };
  };
  return { ...put, isBlind: false, next };
}

export function deleteOf(slot: Slot, condition: BatchConditions = {}): Write {
  const isBlind = Object.keys(condition).length === 0;
  return { slot, type: 'delete', isBlind, next: (before) => (holds(condition, before) ? null : undefined) };
}

/** `life` applies only to a new counter. `sum` is the counter's new value, if the call reports it. */
export function incrementOf(slot: Slot, delta: number, life: Life, sum?: number | null): Write {
  const next: Write['next'] = ({ content }) => {
    const before = content?.value ?? 0;
    if (typeof before !== 'number' || (sum ?? before + delta) !== before + delta) return undefined;
    return contentOf(before + delta, content?.life ?? life);
  };
  return { slot, type: 'put', isBlind: false, next };
}

/** An operation of `batch` or `transact`. */
export interface Operation {
  readonly slot: Slot;
  readonly request: BatchOperation;
  readonly condition: BatchConditions;
  /** Returns the operation's write, given the counter that the call reports. A check has none. */
  write(sum: number | null): Write | null;
}

/** Returns true if the journal's latest value of a key can be incremented. */
export function seemsCountable({ world }: Actor, slot: Slot): boolean {
  return typeof (world.journal.latest(slot)?.content?.value ?? 0) === 'number';
}

/** Draws an operation on each key. The first is a put, whose value identifies the changes of the others. */
export function drawOperations(actor: Actor, slots: readonly Slot[]): Operation[] {
  return slots.map((slot, at): Operation => {
    const { key } = slot;
    const type = at === 0 ? 'put' : actor.pick(['put', 'delete', 'increment', 'check'] as const);
    const [life, condition, value] = [actor.life(), drawCondition(actor, slot), actor.document(slot)];
    if (type === 'increment' && seemsCountable(actor, slot)) {
      const request = { type, key, delta: 2, ...ttlOf(life) };
      return { slot, condition: {}, request, write: (sum) => incrementOf(slot, 2, life, sum) };
    }
    if (type === 'delete')
      return {
        slot,
        condition,
        request: { type, key, ...condition },
        write: () => deleteOf(slot, condition),
      };
    if (type === 'check' && Object.keys(condition).length > 0)
      return { slot, condition, request: { type, key, ...condition }, write: () => null };
    const request = { type: 'put', key, value, ...ttlOf(life), ...condition } as const;
    return { slot, condition, request, write: () => putOf(slot, value, life, condition) };
  });
}

/** Returns the claims of `batch` or `transact` if it has taken effect without a receipt. */
export function effectOf(operations: readonly Operation[]): ReturnType<typeof claimsOf> {
  return claimsOf(operations, {
    applied: true,
    results: operations.map(() => ({ failed: false, value: null })),
  });
}

/** Returns the writes that the receipt of `batch` or `transact` reports. */
export function claimsOf(
  operations: readonly Operation[],
  { applied, results }: { applied: boolean; results: readonly { failed: boolean; value: number | null }[] },
): { reads: Read[]; writes: Write[] } {
  if (!applied) {
    const { slot, condition } = operations[results.findIndex(({ failed }) => failed)]!;
    return { reads: [sawCondition(slot, condition, false)], writes: [] };
  }
  return {
    reads: operations.map(({ slot, condition }) => sawCondition(slot, condition, true)),
    writes: operations.flatMap(({ write }, at) => write(results[at]!.value) ?? []),
  };
}
