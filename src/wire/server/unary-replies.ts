/**
 * Counts the long replies of unary calls until the transport has sent them, and answers OVERLOADED where there is no room.
 * HTTP/2's own bound, the memory of a session, is not used: it refuses any new stream, with neither code nor outcome.
 * INVARIANT: a connection holds no more than the server has left, so one that does not read leaves room for the others.
 * INVARIANT: only replies of reads come here: a refusal says `not_applied`.
 */
import type { ServerUnaryCall, sendUnaryData } from '@grpc/grpc-js';
import { toFailure } from '../protocol/index.ts';
import { overloaded, type StreamHost } from './streams.ts';
import { toStatus } from './unary.ts';

export class UnaryReplies {
  readonly #host: StreamHost;
  /** Unsent bytes by connection, which is told by its remote address and port. */
  readonly #unsent = new Map<string, number>();

  constructor(host: StreamHost) {
    this.#host = host;
  }

  /** Returns the method `serve`, with its replies held to the bound. */
  bounded<Request, Response>(
    sizeOf: (response: Response) => number,
    serve: (call: ServerUnaryCall<Request, Response>, callback: sendUnaryData<Response>) => void,
  ): typeof serve {
    return (call, callback) =>
      serve(call, (error, response) => {
        if (!response || call.cancelled || this.#take(call, sizeOf(response))) callback(error, response);
        else callback(toStatus(toFailure(overloaded('replies are not read fast enough'))));
      });
  }

  #take(call: ServerUnaryCall<unknown, unknown>, bytes: number): boolean {
    const peer = call.getPeer();
    const free = this.#host.limits.serverReplyBytesMax - this.#host.replyBytes;
    if ((this.#unsent.get(peer) ?? 0) + bytes > free) return false;
    this.#add(peer, bytes);
    // grpc-js says so at the end of every call, also of one that went well.
    call.once('cancelled', () => this.#add(peer, -bytes));
    return true;
  }

  #add(peer: string, bytes: number): void {
    const unsent = (this.#unsent.get(peer) ?? 0) + bytes;
    if (unsent === 0) this.#unsent.delete(peer);
    else this.#unsent.set(peer, unsent);
    this.#host.accountReplies(bytes);
  }
}
