/** Defines the batches and idempotency keys of simulated clients, and their form on the wire. */
import type { BatchItem, Condition } from '../../../src/wire/protocol/messages.ts';
import type { BatchItemSpec, ClientChecks, OperationSpec } from '../checks/client-checks.ts';
import { CODEC_BYTES } from '../checks/client-checks.ts';
import type { World } from '../world.ts';

/** The keys of batches. They share one hash tag, and include counters. */
export const TAGGED_KEYS = ['{t}a', '{t}b', '{t}c'];
export const TAGGED_COUNTERS = ['{t}n', '{t}m'];

const ITEMS_MAX = 4;

/** The share of the puts that keep their key's expiry, among those that may depend on stored data. */
export const KEEP_TTL_CHANCE = 0.2;

/** Draws a condition, given that the last version that was shown of the key is `version`. */
export type NextCondition = (world: World, version: number, kind: OperationSpec['kind']) => Condition;

/** Draws a time to live in ms. Many are so short that the key's next write finds it expired before the leader has removed it. */
export function nextTtl(world: World): number {
  return 1 + Math.floor(1_500 * world.random.next() ** 3);
}

/** Draws the operations of a batch. */
export function nextItems(world: World, checks: ClientChecks, nextCondition: NextCondition): BatchItemSpec[] {
  const keys = [...TAGGED_KEYS, ...TAGGED_COUNTERS];
  const count = 1 + Math.floor(world.random.next() * ITEMS_MAX);
  const items: BatchItemSpec[] = [];
  while (items.length < count) {
    const key = world.pick(keys);
    keys.splice(keys.indexOf(key), 1);
    const version = checks.versionOf(key);
    const ttlMs = world.chance(0.2) ? nextTtl(world) : 0;
    const roll = world.random.next();
    if (roll < 0.15) {
      items.push({ key, kind: 'check', condition: nextCondition(world, version, 'put'), ttlMs: 0 });
    } else if (TAGGED_COUNTERS.includes(key)) items.push({ key, kind: 'increment', condition: null, ttlMs });
    else {
      const kind = roll < 0.4 ? 'delete' : 'put';
      const condition = world.chance(0.3) ? nextCondition(world, version, kind) : null;
      const keepTtl = kind === 'put' && world.chance(KEEP_TTL_CHANCE);
      items.push({ key, kind, condition, ttlMs: kind === 'put' ? ttlMs : 0, keepTtl });
    }
  }
  return items;
}

/** Whether no operation depends on stored data. */
export function isBlind(items: readonly BatchItemSpec[]): boolean {
  return items.every(
    ({ kind, condition, keepTtl }) => condition === null && kind !== 'increment' && !keepTtl,
  );
}

/** The batch as it is sent. `inputs` has the values of its puts. */
export function toWireItems(items: readonly BatchItemSpec[], inputs: readonly string[]): BatchItem[] {
  return items.map(({ key, kind, condition, ttlMs, keepTtl = false }, at): BatchItem => {
    const base = { key: Buffer.from(key), condition };
    if (kind === 'put') {
      const put = { value: Buffer.from(inputs[at]!), codec: CODEC_BYTES, ttlMs, keepTtl };
      return { ...base, operation: kind, put };
    }
    if (kind === 'increment') return { ...base, operation: kind, increment: { delta: 1, ttlMs } };
    return kind === 'delete'
      ? { ...base, operation: kind, delete: {} }
      : { ...base, operation: kind, check: {} };
  });
}

/**
 * The values that the operations of a batch put or add. With an idempotency key, they are the same each time.
 */
export function inputsOf(items: readonly BatchItemSpec[], value: string): string[] {
  return items.map(({ kind }, at) => (kind === 'put' ? `${value}.${at}` : kind === 'increment' ? '1' : ''));
}
