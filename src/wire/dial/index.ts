/** The end of a connection that dials: addresses, channels, streams and unary calls. */
export * from './address.ts';
export {
  advertisedLoopback,
  checkOwnAddresses,
  isExposed,
  isWildcard,
  mayListenAnywhere,
} from './advertised.ts';
export { FAILURE_TRAILER } from './channel.ts';
export { connectorWith, grpcConnector } from './connections.ts';
export { type Credentials, checkListen } from './credentials.ts';
export { FrameReader, frameOf, Liveness, PREFACE_BYTES, PREFACES, type StreamName } from './frames.ts';
export { Outbox, type OutboxOptions } from './outbox.ts';
export { type ConnectionSignals, type Reconnecting, reconnecting } from './reconnecting.ts';
export { certificateTrouble, type Holder, holderOf, protocolOptions } from './tls.ts';
export { UntilClosed } from './until-closed.ts';
