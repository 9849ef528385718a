/**
 * Records the results that the clients of transactions got. At the end of a run, the shipped checker
 * (lab/check) judges the history of the lists without knowing any log, and the ghost logs confirm the reads
 * of all other keys.
 */

import { checkTransactions, formatTransactionReport } from '../../../lab/check/transactions/check.ts';
import type { Outcome } from '../../../src/common/errors.ts';
import type { TransactionEvent, TransactionStep } from '../../../src/common/history.ts';
import type { TransactionRead } from '../../../src/wire/protocol/messages.ts';
import type { World } from '../world.ts';
import type { GhostPartition } from './ghost.ts';
import { toMicros } from './history.ts';
import { ownerGhost } from './lineage.ts';
import type { Commit, Moment, TransactionChecks } from './transaction-checks.ts';

/** A `transact` request. `name` is that of its request id. */
interface CommitRequest {
  readonly label: string;
  /** The key that selects the home. */
  readonly key: Uint8Array;
  readonly name: string;
  readonly reads: readonly TransactionRead[];
}

/** The history of the transactions of one simulation. */
export class TransactionHistory {
  readonly #world: World;
  readonly #ghosts: readonly GhostPartition[];
  readonly #checks: TransactionChecks;
  readonly #events: TransactionEvent[] = [];
  readonly #requests: CommitRequest[] = [];
  readonly #validations: Parameters<TransactionChecks['checkCurrent']>[] = [];

  constructor(world: World, ghosts: readonly GhostPartition[], checks: TransactionChecks) {
    this.#world = world;
    this.#ghosts = ghosts;
    this.#checks = checks;
  }

  /** Records a call on lists. Times are in virtual ms. */
  add(
    client: string,
    label: string,
    steps: readonly TransactionStep[],
    calledAt: number,
    result: 'ok' | Outcome,
    returnedAt = this.#world.now,
  ): void {
    if (steps.length === 0) return;
    const times = { call: toMicros(calledAt), return: toMicros(returnedAt) };
    this.#events.push({ op: 'transaction', client, label, steps, ...times, output: { result } });
  }

  /** Records that reads have passed a validation that was sent at `moment`. */
  addValidation(label: string, reads: readonly TransactionRead[], moment: Moment): void {
    this.#validations.push([label, reads, moment]);
  }

  /** Records how a `transact` request has ended. Returns its commit if the outcome is `applied`. */
  addCommitRequest(request: CommitRequest, outcome: Outcome): Commit | undefined {
    const { label, key, name } = request;
    this.#requests.push(request);
    if (outcome === 'not_applied') ownerGhost(this.#ghosts, key).markNotApplied(name);
    if (outcome !== 'applied') return undefined;
    const commit = this.#checks.commitOf(key, name);
    this.#world.check(
      commit !== undefined,
      () => `invariant 11: ${label} was told applied and is not committed`,
    );
    return commit;
  }

  /** Fails the simulation unless the transactions were strictly serializable. Call it once all have ended. */
  check(): void {
    const report = checkTransactions(this.#events);
    this.#world.check(report.result === 'ok', () => {
      const lines = formatTransactionReport(report);
      return [`the transactions are not strictly serializable: ${lines.pop()}`, ...lines].join('\n');
    });
    for (const validation of this.#validations) this.#checks.checkCurrent(...validation);
    for (const { label, key, name, reads } of this.#requests) {
      const commit = this.#checks.commitOf(key, name);
      if (commit !== undefined) this.#checks.checkCurrent(label, reads, commit.before);
    }
  }
}
