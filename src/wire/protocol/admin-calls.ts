/**
 * The unary calls of administration, in one table. `Connector` and `AdminHandler` have their methods from it, and both ends of the
 * wire go by it: a new call is an `rpc` of the service Admin in proto/ringkeep.proto, a row here, and its handlers.
 * Every call rejects with RingkeepError. A handler is given what was decoded, not validated.
 */
import { SCRUB_PROTOCOL } from '../../common/limits.ts';
import type { Hello, Rpcs } from './messages.ts';

/** How a call differs from a plain one. */
export interface AdminCall {
  /** Its name on a `Connector`, if that is another. */
  readonly calledAs?: string;
  /** Callers and handlers pass this one field of the request; default: all, as an object. */
  readonly field?: string;
  /** Fields that a caller may leave out. */
  readonly defaults?: object;
  /** Callers that speak an earlier protocol version are refused with VERSION_MISMATCH. */
  readonly since?: number;
  /** It only reads, and its reply may be long: that counts against the server's unsent bytes. */
  readonly isLongRead?: boolean;
  /** It carries passwords, or their hashes: it is never made in plain text. */
  readonly isSecret?: boolean;
  /** A server need not have a handler, and then refuses with these words. */
  readonly ifUnhandled?: string;
}

/** The calls, by the names of their methods in the schema. */
export const ADMIN_CALLS = {
  /** Tells the status of a node or a router. */
  status: { calledAs: 'adminStatus', isLongRead: true },
  /** Tells the hash of a partition's rows on a node. */
  hashPartition: { field: 'partition' },
  /** Has a node give up the keys that it has lost of partitions; resolves once that is durable. */
  giveUp: { field: 'partitions', ifUnhandled: 'a router has no keys: ask a node' },
  /** Sets a default acknowledgement level on a router; resolves with all defaults once the change is durable. */
  setAck: {},
  /** Asks a router for something of moves; resolves with how they stand, once a change is durable. */
  moves: {
    defaults: { settings: null, replicationFactor: 0, node: '', membership: 'NODE_MEMBER', partition: 0 },
  },
  /** Tells what a node or a router is asked for most: at most `limit` keys and partitions, 0: 10. */
  hot: { field: 'limit', isLongRead: true },
  /** Begins a scrub, or asks how one stands; resolves at once with what is known. INVALID_ARGUMENT for a run that is not known. */
  scrub: { since: SCRUB_PROTOCOL },
  /** Has the controller move the topology to another store; resolves once it is there. */
  moveTopology: { ifUnhandled: 'a node has no topology store: send the request to a router' },
  /** Gives an order about users and rights, as JSON; resolves with its answer. */
  access: { field: 'order', isSecret: true, ifUnhandled: 'only the routers of a secure cluster know users' },
  /** Has the controller store a policy; resolves once that is durable, or with the later one that is there. */
  storeAccess: { isSecret: true, ifUnhandled: 'only the routers of a secure cluster store users' },
  /** Tells a process of the policy that has been stored; resolves once it goes by it. */
  tellAccess: {
    field: 'access',
    isSecret: true,
    ifUnhandled: 'this process has no certificate, and knows no users',
  },
} as const satisfies { [Name in keyof Rpcs]?: AdminCall };

type Calls = typeof ADMIN_CALLS;
export type AdminName = keyof Calls;
type RequestOf<N extends AdminName> = Rpcs[N]['request'];
type ResponseOf<N extends AdminName> = Promise<Rpcs[N]['response']>;
type Defaulted<N extends AdminName> = Calls[N] extends { defaults: infer D }
  ? keyof D & keyof RequestOf<N>
  : never;
type Fields<N extends AdminName> = Omit<RequestOf<N>, 'hello' | Defaulted<N>> &
  Partial<Pick<RequestOf<N>, Defaulted<N>>>;
/** The one field, or `All`, or nothing where a request is only a hello. */
type Argument<N extends AdminName, All> = Calls[N] extends { field: infer F extends keyof RequestOf<N> }
  ? [argument: RequestOf<N>[F]]
  : keyof RequestOf<N> extends 'hello'
    ? []
    : [argument: All];
type Handlers<Caller> = {
  [N in keyof Calls]: (peer: Caller, ...argument: Argument<N, RequestOf<N>>) => ResponseOf<N>;
};
type Optional = { [N in AdminName]: Calls[N] extends { ifUnhandled: string } ? N : never }[AdminName];

/** The calls as they are made, such as `hot(address, hello, limit, timeoutMs)`. */
export type AdminCaller = {
  [N in keyof Calls as Calls[N] extends { calledAs: infer As extends string } ? As : N]: (
    address: string,
    hello: Hello,
    ...rest: [...Argument<N, Fields<N>>, timeoutMs: number]
  ) => ResponseOf<N>;
};
/** The calls as they are answered, such as `hot(peer, limit)`. */
export type AdminHandlerFor<Caller> = Omit<Handlers<Caller>, Optional> &
  Partial<Pick<Handlers<Caller>, Optional>>;

/** A default acknowledgement level of a keyspace, or with the empty name of the cluster. ACK_DEFAULT: none is set. */
export type AckChange = Fields<'setAck'>;
/** What is asked for of moves; what an order does not need is left out. */
export type MovesCall = Fields<'moves'>;
/** Where the topology is to go, and whether that is only to be checked. */
export type TopologyMove = Fields<'moveTopology'>;
/** `run` 0 begins one of these partitions, or of all; another tells how that one stands. */
export type ScrubCall = Fields<'scrub'>;
