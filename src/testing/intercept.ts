/**
 * Leads all that a server hears and says through the network. Every connection of a cluster ends at one of its servers, so this is
 * all of its traffic, that of clients in other processes too. Handshakes and pings are below it, and pass.
 */
import { RingkeepError } from '../common/errors.ts';
import type { AdminHandler, Peer, Services, StreamEnd } from '../wire/protocol/index.ts';
import { CLIENT, type Network, ROUTER } from './network.ts';

type Pass = (deliver: () => void) => void;
type Ways = (peer: Peer) => { readonly inward: Pass; readonly outward: Pass };
type Methods = Record<string, (...values: unknown[]) => unknown>;

/** Stands in for a receiver of messages: each call of a method takes its way first. One that has to wait counts as taken. */
function behind<T extends object>(pass: Pass, target: () => T | undefined): T {
  return new Proxy({} as T, {
    get: (_, name: string) => {
      if (name === 'bufferedBytes') return (target() as StreamEnd).bufferedBytes;
      return (...values: unknown[]) => {
        let result: unknown = true;
        pass(() => {
          result = (target() as Methods | undefined)?.[name]?.(...values);
        });
        return result;
      };
    },
  });
}

function stream<End extends StreamEnd, Sink extends object>(
  { inward, outward }: ReturnType<Ways>,
  end: End,
  open: (end: End) => Sink,
): Sink {
  let sink: Sink | undefined;
  let isLate = false;
  inward(() => {
    try {
      sink = open(behind(outward, () => end));
    } catch (error) {
      if (!isLate || !(error instanceof RingkeepError)) throw error;
      end.fail(error);
    }
  });
  isLate = true;
  return behind(inward, () => sink);
}

function calls(ways: Ways, admin: AdminHandler): AdminHandler {
  const passing = Object.entries(admin).map(([name, answer]) => [
    name,
    async (peer: Peer, question: never) => {
      const { inward, outward } = ways(peer);
      await new Promise<void>(inward);
      return answer(peer, question).finally(() => new Promise<void>(outward));
    },
  ]);
  return Object.fromEntries(passing);
}

/** Returns the services of `own` as others reach them. `onClient` is told whenever a client says something. */
export function intercept(network: Network, own: string, services: Services, onClient: () => void): Services {
  const ways: Ways = ({ hello: { role, nodeId } }) => {
    const other = role === 'node' ? nodeId : role === 'router' ? ROUTER : CLIENT;
    return {
      inward: (deliver) => {
        if (other === CLIENT) onClient();
        network.send(other, own, deliver);
      },
      outward: (deliver) => network.send(own, other, deliver),
    };
  };
  const { keyValue, topology, control, replication, admin } = services;
  const all: { -readonly [Name in keyof Services]: Services[Name] } = {};
  if (keyValue)
    all.keyValue = {
      onStream: (peer, end) => stream(ways(peer), end, (to) => keyValue.onStream(peer, to)),
    };
  if (topology)
    all.topology = { onWatch: (peer, end) => stream(ways(peer), end, (to) => topology.onWatch(peer, to)) };
  if (control)
    all.control = {
      onAttach: (peer, opening, end) => stream(ways(peer), end, (to) => control.onAttach(peer, opening, to)),
    };
  if (replication)
    all.replication = {
      onSubscribe: (peer, end) => stream(ways(peer), end, (to) => replication.onSubscribe(peer, to)),
    };
  if (admin) all.admin = calls(ways, admin);
  return all;
}
