/**
 * Every call that a secure cluster answers, and who may make it. docs/SECURITY.md has this table, made by `npm run docs:rights`.
 * INVARIANT: what is not here is refused.
 */
import type { PolicyRequestName } from '../../common/access/index.ts';

/** Who may make a call. */
export interface CallRule {
  /**
   * What a user needs. `none`: not even to sign in. `per request`, `per command`: to sign in, and then what each one needs.
   * `administer keyspace`: that right to all keys of the keyspace that is named, or to the cluster. `never`: no user may.
   */
  readonly user:
    | 'none'
    | 'authenticated'
    | 'per request'
    | 'per command'
    | 'administer keyspace'
    | 'administer'
    | 'never';
  /** The roles of the certificates that may. */
  readonly members: readonly ('node' | 'router')[];
}

const ANONYMOUS: CallRule = { user: 'none', members: ['node', 'router'] };
const AUTHENTICATED: CallRule = { user: 'authenticated', members: ['node', 'router'] };
const DATA: CallRule = { user: 'per request', members: ['router'] };
const ADMINISTER: CallRule = { user: 'administer', members: ['router'] };
const ROUTERS: CallRule = { user: 'never', members: ['router'] };
const NODES: CallRule = { user: 'never', members: ['node'] };

export const CALLS: Readonly<Record<string, CallRule>> = {
  'KeyValue/Session': DATA,
  'KeyValue/Get': DATA,
  'KeyValue/Put': DATA,
  'KeyValue/Delete': DATA,
  'KeyValue/Increment': DATA,
  'KeyValue/Batch': DATA,
  'TopologyService/Watch': AUTHENTICATED,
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
  'Admin/Access': { user: 'per command', members: ['router'] },
  'Admin/StoreAccess': ROUTERS,
  'Admin/TellAccess': ROUTERS,
  'Health/Check': ANONYMOUS,
  'Health/List': ANONYMOUS,
  'Health/Watch': ANONYMOUS,
  'ServerReflection/ServerReflectionInfo': AUTHENTICATED,
  'GET /healthz': ANONYMOUS,
  'GET /metrics': AUTHENTICATED,
  'GET /hot': ADMINISTER,
};

/**
 * The orders of `Admin/Access` that a user may give without administering the cluster. `self`: about nobody else; `password`: only after having
 * signed in with it, so that a stolen token cannot be made to last.
 */
export const ORDERS: { readonly [Name in PolicyRequestName]?: 'authenticated' | 'self' | 'password' } = {
  whoami: 'authenticated',
  logout: 'authenticated',
  can: 'self',
  login: 'password',
  setPassword: 'password',
};
