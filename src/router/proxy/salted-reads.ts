/**
 * Linearizable gets of salted keys: which of them go to a copy, and what is learnt of their answers. A copy may be none any more: its refusal
 * sends the get home, and its client does not notice. Sends nothing itself.
 * INVARIANT: `request.saltIn` of a get that goes to a node is what was chosen here, whatever a client has sent.
 */
import type { Clock } from '../../common/clock.ts';
import { chooseSaltedTarget, type Reply, SaltHints, shouldRetryAtHome } from '../../wire/protocol/index.ts';
import { type ForwardedRequest, targetPartition } from './forwarded-request.ts';
import type { RequestCounters } from './request-counters.ts';
import type { RequestPipeline } from './request-pipeline.ts';
import type { Route, Routing } from './routing.ts';

/** What the choice is made from. */
export interface SaltedReadsOptions {
  readonly counters: RequestCounters;
  readonly routing: Routing;
  /** The way to a node; null while it takes nothing. */
  readonly availablePipeline: (node: string) => RequestPipeline | null;
  readonly isNear: (pipeline: RequestPipeline) => boolean;
  readonly clock: Clock;
}

/** The salted keys that a router knows. */
export class SaltedReads {
  readonly #options: SaltedReadsOptions;
  readonly #hints = new SaltHints();

  constructor(options: SaltedReadsOptions) {
    this.#options = options;
  }

  /** Chooses among home and copies for a get that may be sent for the first time; null: it goes home, like any other request. */
  choose(forward: ForwardedRequest): Pick<Route, 'node' | 'epoch'> | null {
    const { request, partition, attempts, sharedKey, avoidedNode } = forward;
    request.saltIn = 0;
    // What has failed once goes where the answer certainly is.
    if (this.#hints.size === 0 || attempts > 0 || request.attempt > 1 || !isLinearizableGet(forward))
      return null;
    const { clock, routing, availablePipeline, isNear, counters } = this.#options;
    const copies = this.#hints.get(sharedKey!, clock.now());
    if (copies.length === 0) return null;
    const pipelineOf = (at: number): RequestPipeline | null => {
      const node = routing.leader(at)?.node ?? '';
      return node === '' || node === avoidedNode ? null : availablePipeline(node);
    };
    const random = (): number => clock.random();
    const choice = chooseSaltedTarget(partition, copies, pipelineOf, ({ load }) => load, random, isNear);
    if (choice === undefined) return null;
    request.saltIn = choice.saltIn;
    if (choice.saltIn > 0) counters.saltedReads += weightOf(forward);
    return routing.leader(targetPartition(forward));
  }

  /** Takes note of an answer, and has the client told where the key has copies. Returns false for the refusal of a copy: the get goes home. */
  onReply(forward: ForwardedRequest, reply: Reply): boolean {
    const { request, sharedKey } = forward;
    if (!isLinearizableGet(forward)) return true;
    const { value } = reply;
    const now = this.#options.clock.now();
    if (request.saltIn) {
      if (value) value.salts = { partitions: [...this.#hints.get(sharedKey!, now)] };
      return !shouldRetryAtHome(reply.failure?.code ?? '');
    }
    if (value && (this.#hints.size > 0 || value.salts))
      this.#hints.set(sharedKey!, value.salts?.partitions ?? [], now);
    return true;
  }

  /** The copy that a get was sent to does not answer it. */
  onCopyMiss(forward: ForwardedRequest): void {
    this.#hints.removeCopy(forward.sharedKey!, targetPartition(forward));
    this.#options.counters.saltedReadsHome += weightOf(forward);
  }
}

function isLinearizableGet({ request: { get } }: ForwardedRequest): boolean {
  return get?.level === 'READ_LINEARIZABLE';
}

/** Gets of clients that it answers. */
function weightOf({ request }: ForwardedRequest): number {
  return 1 + (request.sharedReads ?? 0);
}
