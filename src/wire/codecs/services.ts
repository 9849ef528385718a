/**
 * The services and methods of proto/ringkeep.proto as grpc-js takes them, each message with its codec: a compiled one on the data
 * path, else the library's. Decoded `bytes` are views of the received message: whoever keeps a small one for long copies it.
 * INVARIANT: a message that others stream to us has a bounded number of items when it is decoded (NodeMessage here,
 * ClientMessage by its compiled codec), so that 16 MiB of empty ones do not become gigabytes of objects.
 */
import type { MethodDefinition } from '@grpc/grpc-js';
import type { IService } from 'protobufjs/light.js';
import { RingkeepError } from '../../common/errors.ts';
import { ADMIN_REQUEST_BYTES_MAX, MESSAGE_ITEMS_MAX } from '../../common/limits.ts';
import type { Rpcs } from '../protocol/index.ts';
import { compiledCodecs } from './compiled-codecs.ts';
import { withDebugLog } from './debug-log.ts';
import { libraryCodec, PACKAGE, parseSchemaEntry } from './library-codec.ts';
import { type MessageCodec, tooMany } from './protobuf.ts';

/** A method with the types of its messages. */
export interface Method<Request, Response> extends MethodDefinition<Request, Response> {
  /** Returns how long a response would be. */
  responseBytes(response: Response): number;
}

/** Fields of NodeMessage; all are length-delimited. */
const KNOWN_FIELDS = 6;

/**
 * Counts the top-level items of an encoded NodeMessage without decoding it; stops at `max + 1`. A known field with
 * another wire type than its own is answered with `max + 1`, so that the bound holds whatever a decoder makes of
 * such bytes.
 * Other broken encodings are not judged here: the decoder refuses them.
 */
export function countItems(bytes: Uint8Array, max: number): number {
  let items = 0;
  let at = 0;
  // Like the decoder: low 32 bits, further bytes of the varint skipped.
  const varint = (): number => {
    let value = 0;
    for (let index = 0; at < bytes.length; index += 1) {
      const byte = bytes[at] ?? 0;
      at += 1;
      if (index < 5) value += (byte & 0x7f) * 2 ** (7 * index);
      if (byte < 0x80) break;
    }
    return value % 2 ** 32;
  };
  while (at < bytes.length && items <= max) {
    const tag = varint();
    const wireType = tag & 7;
    items += 1;
    if (tag >>> 3 <= KNOWN_FIELDS && wireType !== 2) return max + 1;
    if (wireType === 0) varint();
    else if (wireType === 1) at += 8;
    else if (wireType === 5) at += 4;
    else if (wireType === 2) {
      // Not `at += varint()`, which would take `at` from before the varint.
      const length = varint();
      at += length;
    } else if (wireType > 5) return items;
  }
  return items;
}

const nodeMessage = libraryCodec('NodeMessage');
const CUSTOM_CODECS: Readonly<Record<string, MessageCodec<unknown>>> = {
  ...compiledCodecs,
  nodeMessage: {
    serialize: nodeMessage.serialize,
    deserialize: (bytes) => {
      if (countItems(bytes, MESSAGE_ITEMS_MAX) > MESSAGE_ITEMS_MAX) throw tooMany(MESSAGE_ITEMS_MAX);
      return nodeMessage.deserialize(bytes);
    },
  },
};

const lowerFirst = (name: string): string => name.charAt(0).toLowerCase() + name.slice(1);
const codecOf = (message: string) => CUSTOM_CODECS[lowerFirst(message)] ?? libraryCodec(message);

/** Returns a request that nobody needs long. @throws RingkeepError MESSAGE_TOO_LARGE */
export function checkRequestSize(bytes: Buffer): Buffer {
  if (bytes.length <= ADMIN_REQUEST_BYTES_MAX) return bytes;
  throw new RingkeepError('MESSAGE_TOO_LARGE', `such a request has at most ${ADMIN_REQUEST_BYTES_MAX} bytes`);
}

/** Returns the methods of a service by their names in the schema. */
export function service(serviceName: string): Record<string, Method<unknown, unknown>> {
  const all = Object.entries(parseSchemaEntry<IService>(serviceName).methods).map(([name, method]) => {
    const label = `${serviceName}.${name}`;
    const unlogged = codecOf(method.responseType);
    const request = withDebugLog(`${label} ${method.requestType}`, codecOf(method.requestType));
    const response = withDebugLog(`${label} ${method.responseType}`, unlogged);
    const definition: Method<unknown, unknown> = {
      path: `/${PACKAGE}.${serviceName}/${name}`,
      originalName: lowerFirst(name),
      requestStream: method.requestStream === true,
      responseStream: method.responseStream === true,
      requestSerialize: request.serialize,
      requestDeserialize:
        serviceName === 'Admin'
          ? (bytes) => request.deserialize(checkRequestSize(bytes))
          : request.deserialize,
      responseSerialize: response.serialize,
      responseDeserialize: response.deserialize,
      responseBytes: (message) => unlogged.serialize(message).length,
    };
    return [name, definition] as const;
  });
  return Object.fromEntries(all);
}

/** The services, as `addService` takes them. */
export const services = {
  keyValue: service('KeyValue'),
  topology: service('TopologyService'),
  control: service('Control'),
  replication: service('Replication'),
  admin: service('Admin'),
};

/** The methods of all services, typed. */
export const methods: {
  readonly [Name in keyof Rpcs]: Method<Rpcs[Name]['request'], Rpcs[Name]['response']>;
} = Object.fromEntries(
  Object.values(services)
    .flatMap((each) => Object.values(each))
    .map((method) => [method.originalName, method]),
);
