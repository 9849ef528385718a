/** Provides the SDK client with which the gateway serves a caller, one for each credential. */
export { Caller, type ClusterAccess } from './caller.ts';
export { ClientPool } from './pool.ts';
