/** Plain writes: puts, deletes, counters, times to live, batches, `update`, and the calls for many keys. */

import type { BatchConditions, Receipt } from '../../../src/client/index.ts';
import { resultsOf } from '../../support/bulk-results.ts';
import type { Actor } from '../actor.ts';
import { call } from '../calls.ts';
import { type Read, sawValue, seenByWrites, type Write } from '../history.ts';
import { prefixOf, type Slot, slotsOf, TTL_MS, ttlOf } from '../keys.ts';
import {
  claimsOf,
  deleteOf,
  drawCondition,
  drawOperations,
  effectOf,
  holds,
  incrementOf,
  keepingLife,
  putOf,
  sawCondition,
  seemsCountable,
} from '../operations.ts';
import { type Call, type Feature, isInDoubt, type World, type Writer } from '../world.ts';

const BOTH = ['idempotencyKey', 'ifFence'] as const;

/** Returns the claim of a write whose condition has failed, and which has reported the key's version. */
function sawFailure(slot: Slot, condition: BatchConditions, version: number): Read {
  return {
    slot,
    saw: `${sawCondition(slot, condition, false).saw} at version ${version}`,
    accepts: (state) =>
      seenByWrites(state).some(
        (seen) => !holds(condition, seen) && (seen.content ? seen.version : 0) === version,
      ),
  };
}

/** Returns the call of one write with a condition. */
export function single<R extends Receipt>(
  { history }: World,
  label: string,
  slot: Slot,
  condition: BatchConditions,
  send: Call<R>['send'],
  writeOf: (receipt?: R) => Write,
): Call {
  return call<R>({
    identity: `${label} ${slot.name}`,
    send,
    record(receipt, began) {
      const [{ applied, version }, write] = [receipt, writeOf(receipt)];
      history.add(
        label,
        began,
        applied ? { writes: [write], version } : { reads: [sawFailure(slot, condition, version)] },
      );
    },
    doubt: (began) => history.doubtEach(label, began, [writeOf()]),
    summarize: ({ applied, version }) => [applied, version],
  });
}

/** Returns a key with the hash tag of `near` that is probably a counter or absent. */
function counterNear(actor: Actor, near: Slot): Slot {
  return actor.slots(8, [near.space], near.tag).find((slot) => seemsCountable(actor, slot)) ?? near;
}

function singleWriters(world: World): Record<string, Writer> {
  return {
    put: {
      weight: 12,
      accepts: BOTH,
      draw(actor, slot) {
        const [value, life, condition] = [actor.document(slot), actor.life(), drawCondition(actor, slot)];
        const put = putOf(slot, value, life, condition);
        const keeping = actor.chance(0.2) && { keepTtl: true };
        const send: Call<Receipt>['send'] = (options) =>
          actor
            .keyspace(slot.space)
            .put(slot.key, value, { ...options, ...condition, ...ttlOf(life), ...keeping });
        return single(world, 'put', slot, condition, send, () => (keeping ? keepingLife(put) : put));
      },
    },
    delete: {
      weight: 6,
      accepts: BOTH,
      draw(actor, slot) {
        const condition = drawCondition(actor, slot);
        const send: Call<Receipt>['send'] = (options) =>
          actor.keyspace(slot.space).delete(slot.key, { ...options, ...condition });
        return single(world, 'delete', slot, condition, send, () => deleteOf(slot, condition));
      },
    },
    increment: {
      weight: 6,
      accepts: BOTH,
      mayFail: ['NOT_A_COUNTER'],
      draw(actor, near) {
        const [slot, delta, life] = [counterNear(actor, near), actor.between(-3, 9), actor.life()];
        const keyspace = actor.keyspace(slot.space);
        return single(
          world,
          'increment',
          slot,
          {},
          (options) => keyspace.increment(slot.key, delta, { ...options, ...ttlOf(life) }),
          (receipt) => incrementOf(slot, delta, life, receipt?.value),
        );
      },
    },
    'expire or persist': {
      weight: 4,
      accepts: ['idempotencyKey'],
      draw(actor, slot) {
        const [life, keyspace] = [actor.life(), actor.keyspace(slot.space)];
        const send: Call<Receipt>['send'] = (options) =>
          life === 'forever'
            ? keyspace.persist(slot.key, options)
            : keyspace.expire(slot.key, TTL_MS[life], options);
        const next: Write['next'] = ({ content }) => (content === null ? undefined : { ...content, life });
        return single(world, 'expire', slot, { ifExists: true }, send, () => ({
          slot,
          type: 'touch',
          isBlind: false,
          next,
        }));
      },
    },
  };
}

function compositeWriters({ history }: World): Record<string, Writer> {
  return {
    batch: {
      weight: 6,
      accepts: BOTH,
      mayFail: ['NOT_A_COUNTER'],
      draw(actor, { space, tag }) {
        const operations = drawOperations(actor, actor.slots(4, [space], tag));
        return call({
          send: (options) =>
            actor.keyspace(space).batch(
              operations.map(({ request }) => request),
              options,
            ),
          record: (receipt, began) =>
            history.add('batch', began, { ...claimsOf(operations, receipt), version: receipt.version }),
          doubt: (began) => history.doubt('batch', began, () => [effectOf(operations)]),
          summarize: ({ applied, version, results }) => [applied, version, results.map(({ value }) => value)],
        });
      },
    },
    update: {
      weight: 3,
      accepts: [],
      draw(actor, slot) {
        const life = actor.life();
        const runs: { writes: Write[] }[] = [];
        const compute = (current: unknown): unknown => {
          const value = actor.document(slot);
          const { accepts } = sawValue(slot, current);
          const put = life === 'forever' ? keepingLife(putOf(slot, value)) : putOf(slot, value, life);
          const write: Write = {
            ...put,
            isBlind: false,
            next: (before) => (accepts(before) ? put.next(before) : undefined),
          };
          runs.push({ writes: [write] });
          return value;
        };
        return call({
          send: () => actor.keyspace(slot.space).update(slot.key, compute, ttlOf(life)),
          record: ({ receipt }, began) =>
            history.add('update', began, { ...runs.at(-1), version: receipt!.version }),
          doubt: (began) => history.doubt('update', began, () => runs),
        });
      },
    },
    'putMany or deleteMany': {
      weight: 2,
      accepts: [],
      draw(actor, { space }) {
        // From eight pending calls on, the client coalesces them.
        const [slots, life, isPut] = [actor.slots(20, [space]), actor.life(), actor.chance(0.7)];
        const entries = slots.map((slot) => [slot.key, actor.document(slot)] as const);
        const [keyspace, label] = [actor.keyspace(space), isPut ? 'putMany' : 'deleteMany'];
        const writes = slots.map((slot, at) => (isPut ? putOf(slot, entries[at]![1], life) : deleteOf(slot)));
        return call({
          send: () =>
            resultsOf(
              isPut
                ? keyspace.putMany(entries, ttlOf(life))
                : keyspace.deleteMany(slots.map(({ key }) => key)),
            ),
          record(results, began) {
            for (const [at, result] of results.entries()) {
              if (result.ok)
                history.add(label, began, { writes: [writes[at]!], version: result.receipt.version });
              else if (isInDoubt(result.error)) history.doubtEach(label, began, [writes[at]!]);
            }
            for (const result of results) if (!result.ok) actor.tolerating()(result.error);
          },
          doubt: (began) => history.doubtEach(label, began, writes),
        });
      },
    },
    clear: {
      weight: 1,
      accepts: [],
      draw(actor, { space, tag }) {
        const prefix = `${prefixOf(space, tag)}1`;
        const slots = slotsOf(space, tag).filter((slot) => slot.key.startsWith(prefix));
        return call({
          send: () => actor.keyspace(space).clear(prefix),
          record: (_, began) => history.addDeletion('clear', began, slots),
          doubt: (began) =>
            history.doubtEach(
              'clear',
              began,
              slots.map((slot) => deleteOf(slot)),
            ),
        });
      },
    },
  };
}

export function writes(world: World): Feature {
  return { writers: { ...singleWriters(world), ...compositeWriters(world) } };
}
