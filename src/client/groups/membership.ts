/**
 * Makes a process a member of a consumer group, and tells it which partitions to read. A member is a lease. Each one
 * computes the same assignment from the list of members, so the group needs no coordinator. The assignment only
 * spreads the work: ownership.ts keeps two processes from both advancing a partition.
 */

import { hostname } from 'node:os';
import { allowManyListeners } from '../calls/index.ts';
import {
  admitted,
  closedError,
  type KeyspaceContext,
  type Lease,
  scanStored,
  takeLease,
  Watch,
} from '../features/index.ts';
import { newId } from '../messages/index.ts';
import { MEMBER_PREFIX } from './group-rows.ts';

/** Resolves with the ids of a group's living members, the oldest first. An id ends with a host and a process id. */
export async function listMembers(context: KeyspaceContext): Promise<string[]> {
  const members: string[] = [];
  for await (const { key } of scanStored(context, MEMBER_PREFIX, {}))
    members.push(key.slice(MEMBER_PREFIX.length));
  return members;
}

/** One lease of a process in a group. After its loss, the process joins again under another id. */
export class Membership {
  readonly id: string;
  readonly #context: KeyspaceContext;
  readonly #lease: Lease;
  readonly #lostController = new AbortController();
  readonly #onLost = (): void => this.#lostController.abort(this.#lease.signal.reason ?? closedError());

  private constructor(context: KeyspaceContext, id: string, lease: Lease) {
    this.id = id;
    this.#context = context;
    this.#lease = lease;
    allowManyListeners(this.lostSignal);
    for (const signal of [lease.signal, context.closeSignal]) signal.addEventListener('abort', this.#onLost);
  }

  static async join(context: KeyspaceContext, leaseMs: number): Promise<Membership> {
    const id = `${newId()}/${hostname()}/${process.pid}`;
    const lease = await takeLease(admitted(context), MEMBER_PREFIX + id, true, { ttlMs: leaseMs });
    return new Membership(context, id, lease);
  }

  /** Aborted when the lease is lost or the client closes. */
  get lostSignal(): AbortSignal {
    return this.#lostController.signal;
  }

  /** Yields this member's share of `partitions`, now and whenever it may have changed, until it is no member. */
  async *assignments(partitions: readonly number[], signal: AbortSignal): AsyncGenerator<number[]> {
    const watch = new Watch(this.#context, MEMBER_PREFIX, { keysOnly: true, signal });
    const close = (): void => watch.close();
    this.lostSignal.addEventListener('abort', close);
    try {
      await watch.ready();
      const changes = watch[Symbol.asyncIterator]();
      while (!this.lostSignal.aborted) {
        const members = await listMembers(this.#context);
        const rank = members.indexOf(this.id);
        if (rank < 0) return;
        yield partitions.filter((_, index) => index % members.length === rank);
        let next = await changes.next();
        while (next.value?.type === 'touch') next = await changes.next();
        if (next.done) return;
      }
    } finally {
      this.lostSignal.removeEventListener('abort', close);
      watch.close();
    }
  }

  /** Ends the lease. Never rejects, because a lease that cannot be released expires. */
  async leave(): Promise<void> {
    this.#context.closeSignal.removeEventListener('abort', this.#onLost);
    await this.#lease[Symbol.asyncDispose]();
  }
}
