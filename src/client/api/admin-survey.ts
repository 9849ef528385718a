/** Asks a client's endpoints for the status of the cluster, for `db.admin.health`, `status` and `partitions`. */

import { type ClusterFacts, type HealthReport, judgeUnanswered } from '../../admin/health/index.ts';
import { healthFactsOf, statusRank } from '../../admin/model/index.ts';
import { awaitEtcdCheck, surveyFacts } from '../../admin/survey/index.ts';
import { RingkeepError } from '../../common/errors.ts';
import type { PartitionRecord } from '../../common/topology.ts';
import {
  type Connector,
  connectionFailureReason,
  makeHello,
  type StatusReply,
} from '../../wire/protocol/index.ts';
import type { OperationRunner } from '../engine/index.ts';

interface SurveyContext {
  readonly transport: Pick<Connector, 'adminStatus'>;
  readonly runner: Pick<OperationRunner, 'cluster'>;
  readonly endpoints: readonly string[];
  readonly discover: boolean;
}

/** The best informed reply with the facts that follow from it, or the verdict on a cluster that gave no reply. */
export type Survey =
  | { readonly status: StatusReply; readonly endpoint: string; readonly facts: ClusterFacts }
  | { readonly status: null; readonly report: HealthReport; readonly error: RingkeepError };

/** Takes the surveys of one client. */
export class Surveyor {
  readonly #context: SurveyContext;
  /** The partition records that a router sent last. It does not send them again while they are unchanged. */
  #known: { readonly tag: string; readonly records: readonly PartitionRecord[] } = { tag: '', records: [] };

  constructor(context: SurveyContext) {
    this.#context = context;
  }

  /**
   * Queries the endpoints in order until one has the controller's view. Rejects with RingkeepError if the only
   * answers are refusals that say nothing about the cluster's health.
   */
  async survey(timeoutMs: number): Promise<Survey> {
    const { endpoints, runner, discover } = this.#context;
    const request = this.#requestStatus.bind(this);
    let best: { endpoint: string; status: StatusReply; rank: number } | undefined;
    let unanswered: Survey | undefined;
    let refusal: RingkeepError | undefined;
    for (const endpoint of endpoints) {
      try {
        const status = await request(endpoint, timeoutMs);
        const rank = statusRank(status);
        if (best === undefined || rank > best.rank) best = { endpoint, status, rank };
        if (rank === Number.POSITIVE_INFINITY) break;
      } catch (error) {
        if (!(error instanceof RingkeepError)) throw error;
        const report = judgeUnanswered(error.code, connectionFailureReason(error));
        if (report === null) refusal = runner.cluster.explainRefusal(endpoint, error);
        // A process that says what it waits for explains more than one that does not answer.
        else if (unanswered === undefined || error.code === 'NOT_READY')
          unanswered = { status: null, report, error };
      }
    }
    if (best !== undefined) {
      const { endpoint } = best;
      const status = await awaitEtcdCheck(best.status, () => request(endpoint, timeoutMs));
      const facts = discover
        ? await surveyFacts(status, request, timeoutMs)
        : healthFactsOf(status, {}, Date.now());
      return { status, endpoint, facts };
    }
    if (refusal !== undefined) throw refusal;
    return unanswered!;
  }

  async #requestStatus(address: string, timeoutMs: number): Promise<StatusReply> {
    const { transport, runner } = this.#context;
    const { tag, records } = this.#known;
    const hello = makeHello({ role: 'client', clusterId: runner.cluster.clusterId });
    const status = await transport.adminStatus(address, hello, { recordsTag: tag }, timeoutMs);
    const { topology, recordsTag } = status;
    if (topology === null || recordsTag === undefined) return status;
    if (recordsTag === tag) return { ...status, topology: { ...topology, records } };
    this.#known = { tag: recordsTag, records: topology.records };
    return status;
  }
}
