/**
 * Declares the methods of the etcd v3 API that Ringkeep calls, with only the message fields that it uses.
 * Keys and values are declared as strings, which have the same wire encoding as bytes, because all of
 * Ringkeep's are text.
 */
import protobuf from 'protobufjs/light.js';
import { checkWellFormed, layoutOf } from '../codecs/index.ts';

/**
 * The fields of each etcd message, written as `[repeated] type name number`. Enums are declared as integers.
 */
const MESSAGES: Readonly<Record<string, readonly string[]>> = {
  Empty: [],
  Header: ['int64 revision 3'],
  KeyValue: ['string key 1', 'int64 createRevision 2', 'string value 5', 'int64 lease 6'],
  Range: ['string key 1', 'string rangeEnd 2'],
  RangeResponse: ['repeated KeyValue kvs 2'],
  Put: ['string key 1', 'string value 2', 'int64 lease 3'],
  Compare: [
    'int32 result 1',
    'int32 target 2',
    'string key 3',
    'int64 createRevision 5',
    'string value 7',
    'int64 lease 8',
  ],
  RequestOp: ['Range range 1', 'Put put 2', 'Range erase 3'],
  ResponseOp: ['RangeResponse range 1'],
  TxnRequest: ['repeated Compare compare 1', 'repeated RequestOp success 2', 'repeated RequestOp failure 3'],
  TxnResponse: ['Header header 1', 'bool succeeded 2', 'repeated ResponseOp responses 3'],
  LeaseGrantRequest: ['int64 ttl 1', 'int64 id 2'],
  LeaseRequest: ['int64 id 1'],
  LeaseResponse: ['int64 ttl 3'],
  WatchRequest: ['Range create 1'],
  WatchResponse: ['bool canceled 4'],
  AuthenticateRequest: ['string name 1', 'string password 2'],
  AuthenticateResponse: ['string token 2'],
};

const METHODS = {
  txn: ['KV/Txn', 'TxnRequest', 'TxnResponse'],
  grant: ['Lease/LeaseGrant', 'LeaseGrantRequest', 'LeaseResponse'],
  keepAlive: ['Lease/LeaseKeepAlive', 'LeaseRequest', 'LeaseResponse'],
  revoke: ['Lease/LeaseRevoke', 'LeaseRequest', 'Empty'],
  watch: ['Watch/Watch', 'WatchRequest', 'WatchResponse'],
  authenticate: ['Auth/Authenticate', 'AuthenticateRequest', 'AuthenticateResponse'],
} as const;

/** The name of an etcd method. */
export type MethodName = keyof typeof METHODS;

/** An etcd method as grpc-js takes it: path, request serializer and response deserializer. */
export type EtcdMethod<Response> = [string, (request: object) => Buffer, (bytes: Buffer) => Response];

let root: protobuf.Root | undefined;

function describe(fields: readonly string[]): protobuf.IType {
  const entries = fields.map((field) => {
    const [id, name, type, rule] = field.split(' ').reverse();
    return [name, { id: Number(id), type, rule }];
  });
  return { fields: Object.fromEntries(entries) };
}

/**
 * Returns the definition of an etcd method. Fields that are set are encoded even if they are zero, as the
 * members of etcd's oneofs require.
 */
export function etcdMethod<Response>(name: MethodName): EtcdMethod<Response> {
  root ??= protobuf.Root.fromJSON({
    nested: Object.fromEntries(
      Object.entries(MESSAGES).map(([message, fields]) => [
        message,
        { ...describe(fields), edition: 'proto2' },
      ]),
    ),
  });
  const [path, requestName, responseName] = METHODS[name];
  const [request, response] = [root.lookupType(requestName), root.lookupType(responseName)];
  // etcd's keys and values are bytes, so they need not be UTF-8.
  const layout = layoutOf(response, 'bytes');
  return [
    `/etcdserverpb.${path}`,
    (message) => Buffer.from(request.encode(request.fromObject(message)).finish()),
    (bytes) => {
      checkWellFormed(bytes, layout);
      return response.toObject(response.decode(bytes), { longs: Number, defaults: true }) as Response;
    },
  ];
}
