/**
 * Shows the requests and replies of an SDK client to a check, and lets it delay replies.
 * INVARIANT: no reply reaches the client after its stream has ended.
 */
import type { RequestStreamHandlers } from '../../../src/wire/protocol/contract.ts';
import type { Reply, Request } from '../../../src/wire/protocol/messages.ts';
import { runGuarded } from '../sim-clock.ts';
import type { SessionConnector } from '../sim-streams.ts';
import type { World } from '../world.ts';

/** Receives the reply to one request, and calls `deliver` to pass it on, at once or later. */
export type ReplyHandler = (reply: Reply, deliver: (reply: Reply) => void) => void;

/** Receives a copy of each attempt before it is sent, and may change its fields. */
export type Interceptor = (request: Request, clientId: Uint8Array) => ReplyHandler;

/** Returns the argument `observe` of `SdkClients.connect`. */
export function intercept(
  world: World,
  interceptor: Interceptor,
): (transport: SessionConnector) => SessionConnector {
  return (transport) => ({
    ...transport,
    openStream(address, hello, handlers, options) {
      const pending = new Map<number, ReplyHandler>();
      let isClosed = false;
      const deliver = (reply: Reply): void => {
        if (stream.ready && !isClosed) runGuarded(world, 'a client', () => handlers.onReplies([reply]));
      };
      const intercepting: RequestStreamHandlers = {
        onWelcome: (welcome) => handlers.onWelcome(welcome),
        onGoaway: () => handlers.onGoaway(),
        onEnd: (error) => handlers.onEnd(error),
        onReplies(replies) {
          for (const reply of replies) {
            const onReply = pending.get(reply.id)!;
            if (reply.end) pending.delete(reply.id);
            onReply(reply, deliver);
          }
        },
      };
      const stream = transport.openStream(address, hello, intercepting, options);
      const [send, close] = [stream.send.bind(stream), stream.close.bind(stream)];
      // A simulated stream also passes its plain requests to `send`.
      stream.send = (original) => {
        const request = { ...original };
        pending.set(
          request.id,
          interceptor(request, request.clientId.length > 0 ? request.clientId : hello.clientId),
        );
        return send(request);
      };
      stream.close = () => {
        isClosed = true;
        close();
      };
      return stream;
    },
  });
}
