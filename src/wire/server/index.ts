/**
 * The server side of connections: the gRPC server with its resource limits, and the HTTP server for metrics
 * and health.
 */

export { capacityOf } from './capacity.ts';
export { type AuthRequest, type ConnectionInfo, type Guard, memberKind, userIdOf } from './guard.ts';
export { createHttpServer, type Health, type HttpServer } from './http.ts';
export { tryListen } from './port.ts';
export { createServer, type ServerStats, type WireServer } from './server.ts';
