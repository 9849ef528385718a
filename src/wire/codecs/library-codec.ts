/**
 * The codecs of protobufjs, for all messages off the data path. They are made of parsed-schema.ts, so no file is read and a client
 * can be bundled; and each at its first use, so a command pays for the few that it sends.
 * INVARIANT: they read and write as those of @grpc/proto-loader do with `DECODED_AS`, except that they refuse malformed messages.
 */
import protobuf from 'protobufjs/light.js';
import { assert } from '../../common/errors.ts';
import { PARSED_SCHEMA } from './parsed-schema.ts';
import { type MessageCodec, malformedError } from './protobuf.ts';
import { checkWellFormed, type Layout, layoutOf } from './well-formed.ts';

/** The options that messages.ts describes the results of. */
export const DECODED_AS = {
  longs: Number,
  enums: String,
  defaults: true,
  arrays: true,
  oneofs: true,
} as const;

/** The schema's package. */
export const PACKAGE = 'ringkeep.v1';
let namespace: protobuf.Namespace | undefined;

/** Returns what the schema says of a message, an enum or a service. */
export function parseSchemaEntry<T>(name: string): T {
  const text = PARSED_SCHEMA[name];
  assert(text !== undefined, `the schema has no ${name}`);
  return JSON.parse(text);
}

/** Defines a message or an enum, and those that it names. */
function define(target: protobuf.Namespace, name: string): void {
  if (target.get(name) !== null) return;
  const description = parseSchemaEntry<Partial<protobuf.IType>>(name);
  target.addJSON({ [name]: description });
  for (const { type } of Object.values(description.fields ?? {}))
    if (type in PARSED_SCHEMA) define(target, type);
}

function typeOf(name: string): protobuf.Type {
  namespace ??= new protobuf.Root().define(PACKAGE);
  define(namespace, name);
  namespace.root.resolveAll();
  return namespace.lookupType(name);
}

/** Returns the codec of a message. */
export function libraryCodec<T>(name: string): MessageCodec<T> {
  let type: protobuf.Type | undefined;
  let layout: Layout | undefined;
  return {
    serialize: (message) => {
      type ??= typeOf(name);
      return type.encode(type.fromObject(message as object)).finish() as Buffer;
    },
    deserialize: (bytes) => {
      type ??= typeOf(name);
      layout ??= layoutOf(type);
      checkWellFormed(bytes, layout);
      try {
        return type.toObject(type.decode(bytes), DECODED_AS) as T;
      } catch (error) {
        // As the compiled codecs refuse, and not with a RangeError.
        throw malformedError((error as Error).message);
      }
    },
  };
}
