/**
 * Wraps a server's services with authorization and auditing. Each user's stream passes through an
 * `AuthorizedStream`, and changes to membership or settings and CPU profiles are written to the audit log.
 */
import { isDeepStrictEqual } from 'node:util';
import { parsePolicyRequest } from '../../access/policy/index.ts';
import { messageWithoutCode, RingkeepError } from '../../common/errors.ts';
import type { AdminHandler, Caller, Peer, Services } from '../protocol/index.ts';
import type { Actor, AuditLog } from './audit.ts';
import type { AuthenticatedUser } from './authenticator.ts';
import { type AuthContext, AuthorizedStream } from './authorized-stream.ts';

/**
 * The commands of the `Admin/Moves` call (replica moves) that change nothing, and are therefore not audited.
 */
const READ_ONLY_MOVES: ReadonlySet<string> = new Set(['MOVES_TELL', 'MOVES_PREVIEW', 'MOVES_EXPLAIN']);

/**
 * Returns whether the caller is a user. Every caller of kind `user` that the guard creates is an
 * `AuthenticatedUser`.
 */
export function isUser(caller: Caller | undefined): caller is AuthenticatedUser {
  return caller?.kind === 'user';
}

/**
 * Returns the caller's name for the audit log: the plain name for a user, and `node NAME` or `router NAME`
 * for a server. A server's name cannot be mistaken for a user's, because a user name can contain a space only
 * after the `PROVIDER:` prefix of an identity provider.
 */
export function auditName({ kind, name }: Caller): string | undefined {
  if (kind === 'anonymous') return undefined;
  return kind === 'user' ? name : `${kind} ${name}`;
}

/** Returns the user, host and call name that the audit log records for a call. */
export function actorOf({ caller, remote }: Peer, call: string): Actor {
  return { user: caller && auditName(caller), host: remote.replace(/:\d+$/, ''), call };
}

/** Records a PERMISSION_DENIED refusal in the audit log, and returns the error. */
export function recordDenial(audit: AuditLog, actor: Actor, text: string): RingkeepError {
  const error = new RingkeepError('PERMISSION_DENIED', text);
  audit.recordRefusal({ ...actor, code: error.code, reason: messageWithoutCode(error) });
  return error;
}

/** Waits for `work`, and records the change with its outcome in the audit log. `outcomeOf` judges a reply. */
export async function auditChange<T>(
  audit: AuditLog,
  actor: Actor,
  change: object,
  work: Promise<T>,
  outcomeOf: (result: T) => RingkeepError['outcome'] | 'applied' = () => 'applied',
): Promise<T> {
  try {
    const result = await work;
    audit.recordChange(actor, change, outcomeOf(result));
    return result;
  } catch (error) {
    audit.recordChange(actor, change, error instanceof RingkeepError ? error.outcome : 'unknown');
    throw error;
  }
}

function protectAdmin(admin: AdminHandler, context: AuthContext): AdminHandler {
  const { audit } = context;
  const { access, backups, giveUp, links, moveTopology, profile, raiseVersions, recover, settle, split } =
    admin;
  const record = <T>(peer: Peer, method: string, change: object, work: Promise<T>) =>
    auditChange(audit, actorOf(peer, `Admin/${method}`), { ...change, hello: undefined }, work);
  return {
    ...admin,
    setAck: async (peer, change) => {
      const { caller } = peer;
      // In SetAck, which sets the default acknowledgement level of writes, an empty keyspace name means the
      // whole cluster, not the default keyspace.
      if (isUser(caller) && !context.rightsOf(caller)?.roleForRange('administer', change.keyspace || null)) {
        const text = `no role of user ${caller.name} grants the administer right that Admin/SetAck needs`;
        throw recordDenial(audit, actorOf(peer, 'Admin/SetAck'), text);
      }
      return record(peer, 'SetAck', change, admin.setAck(peer, change));
    },
    moves: (peer, request) => {
      const work = admin.moves(peer, request);
      return READ_ONLY_MOVES.has(request.order) ? work : record(peer, 'Moves', request, work);
    },
    ...(backups && {
      // A service reports every few seconds, so only the order to forget a target is audited.
      backups: (peer, request) => {
        const work = backups(peer, request);
        return request.forget === '' ? work : record(peer, 'Backups', { forget: request.forget }, work);
      },
    }),
    ...(links && {
      links: (peer, request) => {
        const work = links(peer, request);
        const { role } = request;
        if (!role) return work;
        const decided = { revision: 0, isDraining: false, isIncomplete: false, judgedAt: 0 };
        // The controller decides those fields. Any other difference means that the offer was ignored, or has been replaced.
        return auditChange(audit, actorOf(peer, 'Admin/Links'), { role }, work, (reply) =>
          isDeepStrictEqual({ ...reply.role, ...decided }, { ...role, ...decided }) ? 'applied' : 'unknown',
        );
      },
    }),
    ...(access &&
      links && {
        access: async (peer, json) => {
          const command = parsePolicyRequest(json);
          const expected = command.order === 'replacePolicy' ? command.roleRevision : undefined;
          // The controller is asked, because this router may not have learned of a promotion yet.
          if (
            expected !== undefined &&
            (await links(peer, { hello: null, role: null, report: null })).role?.revision !== expected
          )
            throw new RingkeepError(
              'CONFLICT',
              "the cluster's role has changed, so its access policy was not replaced",
              'not_applied',
            );
          return access(peer, json);
        },
      }),
    ...(giveUp && {
      giveUp: (peer, partitions) => record(peer, 'GiveUp', { partitions }, giveUp(peer, partitions)),
    }),
    ...(profile && {
      profile: (peer, durationMs) => record(peer, 'Profile', { durationMs }, profile(peer, durationMs)),
    }),
    ...(settle && {
      settle: (peer, order) =>
        record(peer, 'Settle', { ...order, lock: order.lock ?? undefined }, settle(peer, order)),
    }),
    ...(recover && {
      recover: (peer, request) => {
        const work = recover(peer, request);
        return request.apply ? record(peer, 'Recover', request, work) : work;
      },
    }),
    ...(raiseVersions && {
      raiseVersions: (peer, request) => {
        const work = raiseVersions(peer, request);
        return request.apply ? record(peer, 'RaiseVersions', request, work) : work;
      },
    }),
    ...(split && {
      split: (peer, request) => {
        const work = split(peer, request);
        const isReadOnly = request.order === 'SPLIT_STATUS' || request.order === 'SPLIT_PLAN';
        return isReadOnly ? work : record(peer, 'Split', request, work);
      },
    }),
    ...(moveTopology && {
      moveTopology: (peer, move) => {
        const work = moveTopology(peer, move);
        return move.onlyCheck ? work : record(peer, 'MoveTopology', move, work);
      },
    }),
  };
}

/** Returns the services wrapped with per-request authorization and auditing for admitted callers. */
export function protectServices(services: Services, context: AuthContext): Services {
  const { keyValue, topology, control, admin } = services;
  const boots = new Map<string, string>();
  return {
    ...services,
    ...(keyValue && {
      keyValue: {
        onStream: (peer, stream) => {
          if (!isUser(peer.caller)) return keyValue.onStream(peer, stream);
          const authorized = new AuthorizedStream(context, peer.caller, actorOf(peer, 'KeyValue'), stream);
          // Routers announce their own id and addresses in `hello.router`. A user must not pose as a router,
          // so the field is cleared.
          const hello = { ...peer.hello, router: null };
          return authorized.intercept(stream, peer, (checked) =>
            keyValue.onStream({ ...peer, hello }, checked),
          );
        },
      },
    }),
    ...(topology && {
      topology: {
        onWatch: (peer, push) => {
          if (!isUser(peer.caller)) return topology.onWatch(peer, push);
          const authorized = new AuthorizedStream(
            context,
            peer.caller,
            actorOf(peer, 'TopologyService/Watch'),
            push,
          );
          return { onEnd: authorized.register(topology.onWatch(peer, push)) };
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
            context.audit.recordChange(actorOf(peer, 'Control/Attach'), change, 'applied');
          }
          return sink;
        },
      },
    }),
    ...(admin && { admin: protectAdmin(admin, context) }),
  };
}
