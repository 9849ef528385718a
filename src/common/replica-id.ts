/**
 * Creates and parses replica ids, which have the form `node.incarnation.boot.random`. An id names the only
 * process start that may create the replica. A node can forget a replica by losing its directory or dropping
 * it. That id must never return as an empty replica, whatever stale record is pushed, because it would send
 * acknowledgements to a leader that relies on its lost promise.
 * INVARIANT: a node creates an empty replica for an id only in the boot that the id names, and at most once,
 * so an id is never reused (docs/internals/protocol.md, invariant 9). Controllers create ids only for a
 * node's current boot.
 * Only the node id may contain dots, so an id is split at its last three dots.
 */
import { assert } from './errors.ts';

/** Identifies one start of a node's process on one data directory. */
export interface ProcessStart {
  readonly node: string;
  readonly incarnation: string;
  readonly boot: number;
}

/** Returns a new replica id for a process start. `unique` must be fresh random text without a dot. */
export function makeReplicaId(start: ProcessStart, unique: string): string {
  assert(start.node !== '' && start.incarnation !== '' && unique !== '', 'replica id parts are not empty');
  assert(!start.incarnation.includes('.') && !unique.includes('.'), 'replica id parts have no dot');
  return `${start.node}.${start.incarnation}.${start.boot}.${unique}`;
}

/** Returns the process start that a replica id was created for, or null if the id is malformed. */
export function parseReplicaId(id: string): ProcessStart | null {
  const parts = id.split('.');
  if (parts.length < 4) return null;
  const incarnation = parts.at(-3)!;
  const boot = Number(parts.at(-2)!);
  const node = parts.slice(0, -3).join('.');
  if (node === '' || incarnation === '' || !Number.isSafeInteger(boot) || parts.at(-1) === '') return null;
  return { node, incarnation, boot };
}

/**
 * Returns whether the process `start` may create an empty replica with this id. The caller must still refuse
 * an id that it has already held since it started.
 */
export function mayCreateReplica(id: string, start: ProcessStart): boolean {
  const parsed = parseReplicaId(id);
  if (parsed === null) return false;
  return parsed.node === start.node && parsed.incarnation === start.incarnation && parsed.boot === start.boot;
}
