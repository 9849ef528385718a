/** The end of a connection that listens: the gRPC server with its bounds, and the HTTP port of metrics and health. */
export { type AuthRequest, type ConnectionInfo, type Guard, memberKind } from './guard.ts';
export { createHttpServer, type Health, type HttpServer } from './http.ts';
export { createServer, type ServerStats, type WireServer } from './server.ts';
