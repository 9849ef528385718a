/** The client side of connections: addresses, channels, streams and unary calls. */
export * from './address.ts';
export {
  advertisedLoopback,
  checkOwnAddresses,
  isExposed,
  isWildcard,
  mayListenAnywhere,
} from './advertised.ts';
export { FAILURE_TRAILER } from './channel.ts';
export { CloseAwareCredentials } from './close-aware-credentials.ts';
export { createConnector, grpcConnector } from './connections.ts';
export { type Credentials, checkListen } from './credentials.ts';
export { writeAtOnce } from './direct-writes.ts';
export {
  encodeFrame,
  FrameReader,
  Keepalive,
  PREFACE_BYTES,
  PREFACES,
  type RecordWriter,
  reusedReadBuffer,
  type StreamName,
  writeFrame,
} from './frames.ts';
export { grpcTarget } from './grpc-target.ts';
export {
  createHostCheck,
  createMonitoringHostCheck,
  type HostCheck,
  normalizeHost,
  type OwnNames,
  parseOrigin,
  UNKNOWN_HOST,
} from './host-check.ts';
export { KEEPALIVE_MS, RECONNECT_MS_MAX, SERVER_KEEPALIVE_MS } from './intervals.ts';
export { delayTo, enableNetworkFaults } from './network-faults.ts';
export { Outage } from './outage.ts';
export { MESSAGE_BYTES_TARGET, Outbox, type OutboxOptions, sendAfter } from './outbox.ts';
export { connectFailure, presentedIdentity } from './port-probes.ts';
export { type ConnectionSignals, keepConnected, type Reconnecting } from './reconnecting.ts';
export { RECORD_FRAME_BYTES_TARGET } from './record-run.ts';
export { isServingAt, PAIR_SERVICE, ROLE_SERVICE } from './role-health.ts';
export { sendBuffers } from './send-buffers.ts';
export { destroyWhenSilent, GRPC_PING_TIMEOUT_MS } from './silence.ts';
export { type CertificateIdentity, describeCertificateError, parseIdentity, protocolOptions } from './tls.ts';
