/**
 * Routes all messages that a server receives and sends through the simulated network. Every connection of a
 * cluster ends at one of its servers, so this covers all traffic, including that of clients in other
 * processes. Handshakes and pings happen at a lower layer and are not intercepted.
 */
import { RingkeepError } from '../common/errors.ts';
import {
  type AdminHandler,
  deliverPlainRequests,
  type Peer,
  type PeerPush,
  PlainRequests,
  type ReplyStream,
  type RequestSink,
  replyPlainTo,
  type Services,
  type StreamHandle,
} from '../wire/protocol/index.ts';
import { CLIENT, type Network, ROUTER } from './network.ts';

type Send = (deliver: () => void) => void;
type LinksOf = (peer: Peer) => { readonly inbound: Send; readonly outbound: Send };
type Methods = Record<string, (...values: unknown[]) => unknown>;

/**
 * Returns a proxy for a message receiver that passes each method call through `send`. A call that the network
 * delays returns true, as if the receiver had accepted the message.
 */
function proxyThrough<T extends object>(send: Send, target: () => T | undefined): T {
  return new Proxy({} as T, {
    get: (_, name: string) => {
      if (name === 'bufferedBytes') return (target() as StreamHandle).bufferedBytes;
      // Plain records are valid only during the call, so the network carries a copy.
      if (name === 'replyPlain')
        return (bytes: Buffer, start: number, end: number) => {
          const copy = Buffer.from(bytes.subarray(start, end));
          send(() => replyPlainTo(target() as ReplyStream, copy, 0, copy.length));
        };
      if (name === 'push')
        return ((messages) => {
          const kept = [...messages];
          let isAccepted = true;
          send(() => {
            isAccepted = (target() as PeerPush).push(kept);
          });
          return isAccepted;
        }) satisfies PeerPush['push'];
      if (name === 'onPlainRequests')
        return ({ bytes, end, limit }: PlainRequests) => {
          const copy = Buffer.from(bytes.subarray(end, limit));
          send(() => {
            const sink = target() as RequestSink | undefined;
            if (sink !== undefined)
              deliverPlainRequests(sink, new PlainRequests().open(copy, 0, copy.length));
          });
        };
      return (...values: unknown[]) => {
        let result: unknown = true;
        send(() => {
          result = (target() as Methods | undefined)?.[name]?.(...values);
        });
        return result;
      };
    },
  });
}

function interceptStream<End extends StreamHandle, Sink extends object>(
  { inbound, outbound }: ReturnType<LinksOf>,
  end: End,
  open: (end: End) => Sink,
): Sink {
  let sink: Sink | undefined;
  let isDeferred = false;
  inbound(() => {
    try {
      sink = open(proxyThrough(outbound, () => end));
    } catch (error) {
      if (!isDeferred || !(error instanceof RingkeepError)) throw error;
      end.fail(error);
    }
  });
  isDeferred = true;
  return proxyThrough(inbound, () => sink);
}

function interceptAdmin(linksOf: LinksOf, admin: AdminHandler): AdminHandler {
  const handlers = Object.entries(admin).map(([name, handler]) => [
    name,
    async (peer: Peer, request: never) => {
      const { inbound, outbound } = linksOf(peer);
      await new Promise<void>(inbound);
      return handler(peer, request).finally(() => new Promise<void>(outbound));
    },
  ]);
  return Object.fromEntries(handlers);
}

/**
 * Wraps the services of the server `serverId` so that their traffic passes through `network`. `onClient` is
 * called for every message from a client.
 */
export function intercept(
  network: Network,
  serverId: string,
  services: Services,
  onClient: () => void,
): Services {
  const linksOf: LinksOf = ({ hello: { role, nodeId } }) => {
    const other = role === 'node' ? nodeId : role === 'router' ? ROUTER : CLIENT;
    return {
      inbound: (deliver) => {
        if (other === CLIENT) onClient();
        network.send(other, serverId, deliver);
      },
      outbound: (deliver) => network.send(serverId, other, deliver),
    };
  };
  const { keyValue, topology, control, replication, admin } = services;
  const all: { -readonly [Name in keyof Services]: Services[Name] } = {};
  if (keyValue)
    all.keyValue = {
      onStream: (peer, end) => interceptStream(linksOf(peer), end, (to) => keyValue.onStream(peer, to)),
    };
  if (topology)
    all.topology = {
      onWatch: (peer, end) => interceptStream(linksOf(peer), end, (to) => topology.onWatch(peer, to)),
    };
  if (control)
    all.control = {
      onAttach: (peer, opening, end) =>
        interceptStream(linksOf(peer), end, (to) => control.onAttach(peer, opening, to)),
    };
  if (replication)
    all.replication = {
      onSubscribe: (peer, end) =>
        interceptStream(linksOf(peer), end, (to) => replication.onSubscribe(peer, to)),
    };
  if (admin) all.admin = interceptAdmin(linksOf, admin);
  return all;
}
