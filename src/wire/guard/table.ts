/**
 * Every call that a secure cluster answers, and who may make it. docs/SECURITY.md has this table, made by `npm run docs:rights`.
 * INVARIANT: what is not here is refused.
 */
import type { OrderName } from '../../common/access/index.ts';

/** Who may make a call. */
export interface Rule {
  /**
   * What a user needs. `nothing`: not even to sign in. `by request`, `by order`: to sign in, and then what each one needs.
   * `administer keyspace`: that right to all keys of the keyspace that is named, or to the cluster. `never`: no user may.
   */
  readonly user:
    | 'nothing'
    | 'signed in'
    | 'by request'
    | 'by order'
    | 'administer keyspace'
    | 'administer'
    | 'never';
  /** The roles of the certificates that may. */
  readonly members: readonly ('node' | 'router')[];
}

const ANYBODY: Rule = { user: 'nothing', members: ['node', 'router'] };
const SIGNED_IN: Rule = { user: 'signed in', members: ['node', 'router'] };
const DATA: Rule = { user: 'by request', members: ['router'] };
const ADMINISTER: Rule = { user: 'administer', members: ['router'] };
const ROUTERS: Rule = { user: 'never', members: ['router'] };
const NODES: Rule = { user: 'never', members: ['node'] };

export const CALLS: Readonly<Record<string, Rule>> = {
  'KeyValue/Session': DATA,
  'KeyValue/Get': DATA,
  'KeyValue/Put': DATA,
  'KeyValue/Delete': DATA,
  'KeyValue/Increment': DATA,
  'KeyValue/Batch': DATA,
  'TopologyService/Watch': SIGNED_IN,
  'Control/Attach': NODES,
  'Replication/Subscribe': NODES,
  'Admin/Status': ADMINISTER,
  'Admin/HashPartition': ADMINISTER,
  'Admin/SetAck': { user: 'administer keyspace', members: ['router'] },
  'Admin/Scrub': ADMINISTER,
  'Admin/Moves': ADMINISTER,
  'Admin/Hot': ADMINISTER,
  'Admin/GiveUp': ADMINISTER,
  'Admin/MoveTopology': ADMINISTER,
  'Admin/Access': { user: 'by order', members: ['router'] },
  'Admin/StoreAccess': ROUTERS,
  'Admin/TellAccess': ROUTERS,
  'Health/Check': ANYBODY,
  'Health/List': ANYBODY,
  'Health/Watch': ANYBODY,
  'ServerReflection/ServerReflectionInfo': SIGNED_IN,
  'GET /healthz': ANYBODY,
  'GET /metrics': SIGNED_IN,
  'GET /hot': ADMINISTER,
};

/**
 * The orders of `Admin/Access` that a user may give without administering the cluster. `oneself`: about nobody else; `password`: only after having
 * signed in with it, so that a stolen token cannot be made to last.
 */
export const ORDERS: { readonly [Name in OrderName]?: 'signed in' | 'oneself' | 'password' } = {
  whoami: 'signed in',
  logout: 'signed in',
  can: 'oneself',
  login: 'password',
  setPassword: 'password',
};
