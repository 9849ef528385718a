/** The end of a connection that dials: addresses, channels, streams and unary calls. */
export * from './address.ts';
export { advertisedLoopback, checkOwnAddresses, isWildcard } from './advertised.ts';
export { FAILURE_TRAILER } from './channel.ts';
export { grpcConnector } from './connections.ts';
export { checkListen, serverCredentials } from './credentials.ts';
export { FrameReader, frameOf, Liveness, PREFACE_BYTES, PREFACES, type StreamName } from './frames.ts';
export { Outbox, type OutboxOptions } from './outbox.ts';
export { type ConnectionSignals, type Reconnecting, reconnecting } from './reconnecting.ts';
