/**
 * Checks which members of etcd can serve requests. A router uses one member at a time, so it would not notice
 * the loss of the others until etcd loses its quorum.
 * INVARIANT: members are checked only when somebody asks for the result, so an idle cluster pays nothing, and
 * the caller never waits for a check.
 */

import type { RouterHealthStats } from '../../admin/model/index.ts';
import { ETCD_PROBE_TIMEOUT_MS } from '../../common/limits.ts';
import type { EtcdClient } from '../../wire/etcd/index.ts';

/** The state of etcd's members, as a router reports it in its status. */
export type EtcdMemberStats = Pick<RouterHealthStats, 'etcdMembers' | 'isEtcdCheckPending'>;

/** The stats of a router that has no members to check. */
export const NO_ETCD_MEMBERS: EtcdMemberStats = { etcdMembers: [], isEtcdCheckPending: false };

/** A result of this age causes a new check. A caller that polls thus always finds a usable result. */
const REFRESH_AFTER_MS = 2_000;
/** A result of this age is reported as out of date. */
const STALE_AFTER_MS = REFRESH_AFTER_MS + ETCD_PROBE_TIMEOUT_MS + 1_000;

/** Caches the result of the latest check of the members that a router's etcd URL lists. */
export class EtcdMemberChecks {
  readonly #client: Pick<EtcdClient, 'url' | 'checkMembers'>;
  #members: EtcdMemberStats['etcdMembers'] = [];
  #checkedAt = Number.NEGATIVE_INFINITY;
  #isChecking = false;

  constructor(client: Pick<EtcdClient, 'url' | 'checkMembers'>) {
    this.#client = client;
  }

  /** Returns the latest result, and starts a new check if one is due. */
  stats(): EtcdMemberStats {
    // The election already reports the loss of a sole member.
    if (this.#client.url.members.length < 2) return NO_ETCD_MEMBERS;
    const ageMs = performance.now() - this.#checkedAt;
    if (ageMs >= REFRESH_AFTER_MS && !this.#isChecking) void this.#check();
    return { etcdMembers: this.#members, isEtcdCheckPending: ageMs >= STALE_AFTER_MS };
  }

  async #check(): Promise<void> {
    this.#isChecking = true;
    this.#members = await this.#client.checkMembers(ETCD_PROBE_TIMEOUT_MS);
    this.#checkedAt = performance.now();
    this.#isChecking = false;
  }
}
