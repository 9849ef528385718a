/** Defines the contracts between a node and its replicas: options, effects and the `Host` interface. */
export type { CoreEvent, Effects, WalReadEffect } from './effects.ts';
export type { Host, PeerBody, RequestHandle } from './host.ts';
export type { NodeCoreOptions, RestoreInput } from './options.ts';
export { PeerProtocols } from './peer-protocols.ts';
