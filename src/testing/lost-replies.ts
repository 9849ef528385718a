/** Takes the receipts of writes away on their last hop. The client is told at once what it would conclude when its time is over. */
import { RingkeepError } from '../common/errors.ts';
import { toFailure } from '../common/failure.ts';
import { REQUEST_TIMEOUT_MS_MAX } from '../common/limits.ts';
import type { KeyValueHandler } from '../common/wire/contract.ts';
import type { Reply, Request } from '../common/wire/messages.ts';

/** Not what a lease sends by itself, at any time: a touch of a version. */
function isWrite({ sequence, operation, condition }: Request): boolean {
  return sequence > 0 && !(operation === 'touch' && (condition?.version ?? 0) > 0);
}

export class LostReplies {
  /** The losses to come. */
  orders: { readonly retried: boolean }[] = [];

  /** Returns the sessions of a server, with losses for those of clients. */
  before(handler: KeyValueHandler): KeyValueHandler {
    return {
      onSession: (peer, connection) => {
        if (peer.hello.role === 'router') return handler.onSession(peer, connection);
        /** Ids of the writes that have come after an order. */
        const writes = new Set<number>();
        const sink = handler.onSession(peer, {
          get bufferedBytes() {
            return connection.bufferedBytes;
          },
          reply: (replies) =>
            connection.reply(replies.map((reply) => (writes.delete(reply.id) ? this.#lose(reply) : reply))),
          goaway: () => connection.goaway(),
          fail: (error) => connection.fail(error),
          close: () => connection.close(),
        });
        return {
          onRequests: (requests) => {
            if (this.orders.length > 0) for (const { id } of requests.filter(isWrite)) writes.add(id);
            sink.onRequests(requests);
          },
          onCancels: (ids) => sink.onCancels(ids),
          onCredits: (credits) => sink.onCredits(credits),
          onEnd: () => sink.onEnd(),
        };
      },
    };
  }

  #lose(reply: Reply): Reply {
    const order = reply.receipt?.conditionFailed === false ? this.orders.shift() : undefined;
    if (order === undefined) return reply;
    const details = order.retried ? {} : { retryAfterMs: REQUEST_TIMEOUT_MS_MAX + 1 };
    const error = new RingkeepError(
      'DEADLINE_EXCEEDED',
      'the reply was lost by loseNextReply()',
      'unknown',
      details,
    );
    return { id: reply.id, end: true, result: 'failure', failure: toFailure(error) };
  }
}
