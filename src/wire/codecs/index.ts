/** Messages as the bytes of proto/ringkeep.proto, and the gRPC services that carry them. */

export { failureCodec, type Method, methods, services } from './schema.ts';
export { DECODED_AS } from './schema-codec.ts';
