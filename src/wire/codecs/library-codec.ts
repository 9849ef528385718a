/**
 * Codecs and services as the schema describes them. They are made of parsed-schema.ts, so no file is read and a client can be bundled;
 * and each message at its first use, so a command pays for the few that it sends.
 * INVARIANT: they read and write as those of @grpc/proto-loader do with `DECODED_AS`.
 */
import type { ServiceDefinition } from '@grpc/grpc-js';
import protobuf from 'protobufjs/light.js';
import { assert } from '../../common/errors.ts';
import { PARSED_SCHEMA } from './parsed-schema.ts';
import { refusing } from './protobuf.ts';
import type { GenericCodec } from './request-codec.ts';

/** The options that messages.ts describes the results of. */
export const DECODED_AS = {
  longs: Number,
  enums: String,
  defaults: true,
  arrays: true,
  oneofs: true,
} as const;

const PACKAGE = 'ringkeep.v1';
let namespace: protobuf.Namespace | undefined;

function parsed<T>(name: string): T {
  const text = PARSED_SCHEMA[name];
  assert(text !== undefined, `the schema has no ${name}`);
  return JSON.parse(text);
}

/** Defines a message or an enum, and those that it names. */
function define(defined: protobuf.Namespace, name: string): void {
  if (defined.get(name) !== null) return;
  const description = parsed<Partial<protobuf.IType>>(name);
  defined.addJSON({ [name]: description });
  for (const { type } of Object.values(description.fields ?? {}))
    if (type in PARSED_SCHEMA) define(defined, type);
}

function typeOf(name: string): protobuf.Type {
  namespace ??= new protobuf.Root().define(PACKAGE);
  define(namespace, name);
  namespace.root.resolveAll();
  return namespace.lookupType(name);
}

/** Returns the codec of a message. */
export function messageCodec<T>(name: string): GenericCodec<T> {
  let type: protobuf.Type | undefined;
  return {
    serialize: (message) => {
      type ??= typeOf(name);
      return type.encode(type.fromObject(message as object)).finish() as Buffer;
    },
    deserialize: refusing((bytes) => {
      type ??= typeOf(name);
      return type.toObject(type.decode(bytes), DECODED_AS) as T;
    }),
  };
}

/** Returns a service, as grpc-js takes it. */
export function service(serviceName: string): ServiceDefinition {
  const methods = Object.entries(parsed<protobuf.IService>(serviceName).methods).map(([name, method]) => {
    const request = messageCodec(method.requestType);
    const response = messageCodec(method.responseType);
    const definition = {
      path: `/${PACKAGE}.${serviceName}/${name}`,
      originalName: name.charAt(0).toLowerCase() + name.slice(1),
      requestStream: method.requestStream === true,
      responseStream: method.responseStream === true,
      requestSerialize: request.serialize,
      requestDeserialize: request.deserialize,
      responseSerialize: response.serialize,
      responseDeserialize: response.deserialize,
    };
    return [name, definition] as const;
  });
  return Object.fromEntries(methods);
}
