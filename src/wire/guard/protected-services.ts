/** Services behind a guard: the streams of users become visits, and what changes members or settings is written to the audit log. */
import { RingkeepError } from '../../common/errors.ts';
import { type AdminHandler, type Caller, describe, type Peer, type Services } from '../protocol/index.ts';
import type { Actor, Audit } from './audit.ts';
import type { SignedIn } from './sign-in.ts';
import { type House, Visit } from './visit.ts';

/** Orders about moves that only ask. */
const QUESTIONS: ReadonlySet<string> = new Set(['MOVES_TELL', 'MOVES_PREVIEW', 'MOVES_EXPLAIN']);

/** Whether a caller is a user; the guard makes no others of that kind. */
export function isUser(caller: Caller | undefined): caller is SignedIn {
  return caller?.kind === 'user';
}

/** Returns what the audit log calls a caller. No user's name has a space before a colon. */
export function nameOf({ kind, name }: Caller): string | undefined {
  if (kind === 'anybody') return undefined;
  return kind === 'user' ? name : `${kind} ${name}`;
}

/** Returns who makes a call, for the audit log. */
export function actorOf({ caller, remote }: Peer, call: string): Actor {
  return { user: caller && nameOf(caller), host: remote.replace(/:\d+$/, ''), call };
}

/** Writes down a refusal, and returns it. */
export function denial(audit: Audit, actor: Actor, text: string): RingkeepError {
  const error = new RingkeepError('PERMISSION_DENIED', text);
  audit.refused({ ...actor, code: error.code, reason: describe(error) });
  return error;
}

/** Writes down a change once it is known how it has ended. */
export async function audited<T>(audit: Audit, actor: Actor, change: object, work: Promise<T>): Promise<T> {
  try {
    const result = await work;
    audit.changed(actor, change, 'applied');
    return result;
  } catch (error) {
    audit.changed(actor, change, error instanceof RingkeepError ? error.outcome : 'unknown');
    throw error;
  }
}

function protectAdmin(admin: AdminHandler, house: House): AdminHandler {
  const { audit } = house;
  const { giveUp, moveTopology } = admin;
  const noted = <T>(peer: Peer, method: string, change: object, work: Promise<T>) =>
    audited(audit, actorOf(peer, `Admin/${method}`), { ...change, hello: undefined }, work);
  return {
    ...admin,
    setAck: async (peer, change) => {
      const { caller } = peer;
      // The empty name is the cluster's here.
      if (isUser(caller) && !house.rightsOf(caller)?.toRange('administer', change.keyspace || null)) {
        const text = `no role of user ${caller.name} gives the right administer that Admin/SetAck needs`;
        throw denial(audit, actorOf(peer, 'Admin/SetAck'), text);
      }
      return noted(peer, 'SetAck', change, admin.setAck(peer, change));
    },
    moves: (peer, request) => {
      const work = admin.moves(peer, request);
      return QUESTIONS.has(request.order) ? work : noted(peer, 'Moves', request, work);
    },
    ...(giveUp && {
      giveUp: (peer, partitions) => noted(peer, 'GiveUp', { partitions }, giveUp(peer, partitions)),
    }),
    ...(moveTopology && {
      moveTopology: (peer, move) => {
        const work = moveTopology(peer, move);
        return move.onlyCheck ? work : noted(peer, 'MoveTopology', move, work);
      },
    }),
  };
}

/** Returns the services as they are for those who were admitted. */
export function protectServices(services: Services, house: House): Services {
  const { keyValue, topology, control, admin } = services;
  const boots = new Map<string, string>();
  return {
    ...services,
    ...(keyValue && {
      keyValue: {
        onStream: (peer, stream) => {
          if (!isUser(peer.caller)) return keyValue.onStream(peer, stream);
          const visit = new Visit(house, peer.caller, actorOf(peer, 'KeyValue'), stream);
          // Only a router tells of routers.
          const hello = { ...peer.hello, router: null };
          return visit.serve(stream, (checked) => keyValue.onStream({ ...peer, hello }, checked));
        },
      },
    }),
    ...(topology && {
      topology: {
        onWatch: (peer, push) => {
          if (!isUser(peer.caller)) return topology.onWatch(peer, push);
          const visit = new Visit(house, peer.caller, actorOf(peer, 'TopologyService/Watch'), push);
          return { onEnd: visit.begin(topology.onWatch(peer, push)) };
        },
      },
    }),
    ...(control && {
      control: {
        onAttach: (peer, opening, push) => {
          const sink = control.onAttach(peer, opening, push);
          const { nodeId: node, incarnation, boot } = peer.hello;
          if (peer.caller?.kind === 'node' && boots.get(node) !== `${incarnation} ${boot}`) {
            boots.set(node, `${incarnation} ${boot}`);
            const change = { node, incarnation, boot, address: opening.register.address };
            house.audit.changed(actorOf(peer, 'Control/Attach'), change, 'applied');
          }
          return sink;
        },
      },
    }),
    ...(admin && { admin: protectAdmin(admin, house) }),
  };
}
