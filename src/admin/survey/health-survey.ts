/** Asks a cluster's processes for the status replies from which its health is judged. */
import { setTimeout as delay } from 'node:timers/promises';
import { RingkeepError } from '../../common/errors.ts';
import {
  ETCD_PROBE_TIMEOUT_MS,
  NODE_STATUS_TIMEOUT_MS,
  ROUTER_STATUS_TIMEOUT_MS,
} from '../../common/limits.ts';
import type { StatusReply } from '../../wire/protocol/index.ts';
import type { ClusterFacts } from '../health/index.ts';
import { healthFactsOf, healthSourcesOf, routerFactsOf } from '../model/index.ts';

/** Requests the status of the process at `address`. Rejects with RingkeepError. */
export type StatusRequester = (address: string, timeoutMs: number) => Promise<StatusReply>;

const FIRST_RETRY_MS = 25;

/** Turns the failure of a call that only adds details into null. Rethrows anything but a RingkeepError. */
export function nullIfUnanswered(error: unknown): null {
  if (error instanceof RingkeepError) return null;
  throw error;
}

/**
 * Repeats a status request until the router has finished checking the members of etcd, which it does only on
 * demand. Resolves with the latest reply, which is `first` if no check is pending or the router stops answering.
 */
export async function awaitEtcdCheck(
  first: StatusReply,
  again: () => Promise<StatusReply>,
): Promise<StatusReply> {
  let status = first;
  for (
    let ms = FIRST_RETRY_MS;
    ms < ETCD_PROBE_TIMEOUT_MS && healthSourcesOf(status).isEtcdCheckPending;
    ms *= 2
  ) {
    await delay(ms);
    const next = await again().catch(nullIfUnanswered);
    if (next === null) break;
    status = next;
  }
  return status;
}

/**
 * Collects the facts about a cluster's health from its `status`, and from the processes that have more to say. A process
 * that does not answer within `timeoutMs`, or a shorter time that suits its kind, is left out.
 */
export async function surveyFacts(
  status: StatusReply,
  request: StatusRequester,
  timeoutMs: number,
): Promise<ClusterFacts> {
  const sources = healthSourcesOf(status);
  const ask = async (processes: readonly { id: string; clientAddress: string }[], limitMs: number) => {
    const replies = new Map<string, StatusReply>();
    const askOne = async ({ id, clientAddress }: (typeof processes)[number]): Promise<void> => {
      const reply = await request(clientAddress, Math.min(timeoutMs, limitMs)).catch(nullIfUnanswered);
      if (reply !== null) replies.set(id, reply);
    };
    await Promise.all(processes.map(askOne));
    return replies;
  };
  const [nodes, routerReplies] = await Promise.all([
    ask(sources.nodes, NODE_STATUS_TIMEOUT_MS),
    ask(sources.routers, ROUTER_STATUS_TIMEOUT_MS),
  ]);
  // A reply with another id comes from a different process that now uses the address.
  const routers = [...routerReplies].flatMap(([id, reply]) =>
    routerFactsOf(reply).filter((own) => own.id === id),
  );
  const silentRouters = sources.routers.filter(({ id }) => !routers.some((own) => own.id === id));
  return healthFactsOf(status, { nodes, routers, silentRouters }, Date.now());
}
