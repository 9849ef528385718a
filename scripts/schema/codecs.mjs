/**
 * Generates a reader and a writer for each message of the data path, from the primitives of src/wire/codecs/protobuf.ts. The
 * tables below hold the rules that a proto file cannot express. A new field needs an entry only if it is a list that a caller
 * could make arbitrarily long, or if it exceeds a bound in BYTES_MAX or in src/wire/protocol/sizes.ts.
 */
import {
  isMessage,
  isOptional,
  isReadonly,
  lowerFirst,
  NARROWED,
  opensOneof,
  pathOf,
  quoted,
  reachedFrom,
} from './types.mjs';

/**
 * The messages that get a codec, each with the initial size of its buffer in bytes. The first three carry the load. The
 * messages of unary calls are included because protobufjs would round their deltas and counters.
 */
const ROOTS = {
  ClientMessage: 'message.requests.reduce((sum, request) => sum + sizeOfRequest(request), 64)',
  ServerMessage: 'message.replies.reduce((sum, reply) => sum + sizeOfReply(reply), 64)',
  PeerBatch: 'message.messages.reduce((sum, each) => sum + sizeOfPeerMessage(each), 64)',
  UnaryRequest: '64',
  Receipt: '120',
};
/**
 * Rare messages, which protobufjs encodes and decodes. Only the client's half of the handshake is compiled, so that a
 * successful call never makes protobufjs generate a codec, which would take much of a short command's time.
 */
const RARE = { Hello: 'serialize', Welcome: 'deserialize', Failure: null, RouterRecord: null };

/** Lists that share MESSAGE_ITEMS_MAX over a whole message; items of a batch that a later one replaces count too. */
const COUNTED = [
  'ClientMessage.requests',
  'ClientMessage.cancels',
  'ClientMessage.credits',
  'BatchOperation.items',
  'GetsOperation.keys',
  'KeyspaceFilter.names',
  'TransactOperation.items',
  'TransactOperation.reads',
  'ValidateOperation.reads',
  'ReserveOperation.reads',
  'ReserveOperation.writes',
  'WatchSubscription.ranges',
  'WatchSubscription.logs',
];
/** Lists with a bound of their own in src/common/limits.ts. */
const ITEMS_MAX = {
  'ClientMessage.cancels': 'MESSAGE_ITEMS_MAX',
  'GetOperation.early': 'SESSION_MARKS_MAX',
  'Salts.partitions': 'SALT_COPIES_MAX',
  'ProbeReply.newest': 'PROBE_KEYS_MAX',
  'TransactionRequest.written': 'PARTITIONS_MAX',
  'WatchSubscription.removed': 'SUBSCRIPTION_RANGES_MAX',
};
/** The name of each enum in the error about an unknown value. */
const CALLED = {
  Ack: 'acknowledgement level',
  ConditionKind: 'condition',
  ReadLevel: 'read level',
  ScanContent: 'kind of scan',
  ViewUse: 'kind of scan',
  CopyOrderKind: 'order of a copy',
  CounterOrderKind: 'order of a sub-counter',
  SnapshotStep: 'step of a snapshot',
  TransactionStep: 'step of a transaction',
};
/** The likeliest value of each string field, which is not decoded if it matches; `before` is the element before in the same list. */
const LIKELY = {
  'Request.keyspace': 'before?.keyspace',
  'Row.keyspace': 'before?.keyspace',
  'Change.keyspace': 'before?.keyspace',
  'PeerMessage.from': 'before?.from',
  'PeerMessage.to': 'before?.to',
  'Receipt.durability': "'quorum'",
};
/** The oneofs that any caller may send. If a message sets several members, the reader keeps only the last. */
const EXCLUSIVE = ['Request.operation', 'BatchItem.operation', 'TransactionItem.operation'];
/** Oneofs with so many members that the absent ones are left out, not null. */
const SPARSE = ['PeerMessage.body'];

/**
 * Upper bounds on the bytes of a nested message (`$`), from which the writer reserves room for the length prefix. A message
 * without an entry has the bound of the enclosing message.
 */
const BYTES_MAX = {
  Request: 'sizeOfRequest($)',
  Reply: 'sizeOfReply($)',
  PeerMessage: 'sizeOfPeerMessage($)',
  GetOperation: '48 + 32 * $.early.length',
  PutOperation: '$.value.length + 32',
  BatchItem: '$.key.length + ($.put?.value.length ?? 0) + 96',
  TransactionItem: '$.keyspace.length * 3 + $.key.length + ($.put?.value.length ?? 0) + 104',
  TransactionRead: '$.keyspace.length * 3 + $.key.length + ($.to?.length ?? 0) + 64',
  ScanOperation:
    '$.cursor.length + ($.from?.length ?? 0) + ($.to?.length ?? 0) + ($.view?.length ?? 0) * 3 + ($.readable?.names.reduce((sum, name) => sum + name.length * 3 + 6, 0) ?? 0) + 160',
  Value: '$.value.length + 200',
  TransactionReceipt:
    '$.id.length * 3 + 32 * $.positions.length + ($.conflict ? $.conflict.keyspace.length * 3 + $.conflict.key.length + $.conflict.reason.length * 3 : 0) + 64',
  Salts: '44 + $.partitions.length * 10',
  Row: '$.keyspace.length * 3 + $.key.length + $.value.length + 64',
  Change: '$.keyspace.length * 3 + $.key.length + $.value.length + ($.transaction?.length ?? 0) * 3 + 168',
  Replica: '($.id.length + $.node.length) * 3 + 16',
};
/** The fields that are written last. All others are written in the order of the schema. */
const WRITTEN_LAST = {
  Request: ['idempotencyKey', 'sharedReads', 'saltIn', 'saltSet', 'beside', 'salt', 'watch', 'userId'],
};

/**
 * For each scalar type: its method of ProtoReader and ProtoWriter, its default value, and the writer's method for a list
 * element.
 */
const SCALARS = {
  uint32: { method: 'uint', zero: '0' },
  uint64: { method: 'uint', zero: '0' },
  sint64: { method: 'sint', zero: '0' },
  fixed32: { method: 'fixed32', zero: '0' },
  bool: { method: 'bool', zero: 'false' },
  string: { method: 'text', zero: "''", element: 'textElement' },
  bytes: { method: 'bytes', zero: 'EMPTY_BYTES', element: 'element' },
};

const isEnum = (field) => field.resolvedType?.values !== undefined;
const isPacked = (field) => field.repeated && SCALARS[field.type]?.method === 'uint';
const isNumber = (field) => !field.repeated && !isMessage(field) && !SCALARS[field.type]?.element;
const looksBack = (type) => type.fieldsArray.some((field) => LIKELY[pathOf(field)]?.startsWith('before'));
const typeName = (name) => (['Replica', 'RouterRecord'].includes(name) ? name : `wire.${name}`);
const block = (statements) => (statements.length === 1 ? statements[0] : `{ ${statements.join(' ')} }`);

/** Throws if a type uses a feature that this generator would compile wrongly. */
function check({ name, values = {}, fieldsArray = [] }) {
  if (Object.values(values).some((number, at) => number !== at))
    throw new Error(`${name}: number its values 0, 1, 2, ...`);
  for (const field of fieldsArray.filter((each) => !isMessage(each))) {
    const scalar = SCALARS[field.type];
    const isKnown = field.repeated ? isPacked(field) || scalar?.element : scalar || isEnum(field);
    if (!isKnown || field.partOf) throw new Error(`${pathOf(field)}: no such field is compiled yet`);
    if (isPacked(field) && !ITEMS_MAX[pathOf(field)])
      throw new Error(`${pathOf(field)}: give it a bound in ITEMS_MAX`);
  }
}

function zeroOf(field) {
  if (field.repeated) return '[]';
  if (isMessage(field)) return 'null';
  if (isEnum(field)) return `'${field.resolvedType.valuesById[0]}'`;
  return SCALARS[field.type].zero + (pathOf(field) in NARROWED ? ' as never' : '');
}

function boundOf({ type, resolvedType: { fieldsArray }, parent }, value) {
  if (type in BYTES_MAX) return BYTES_MAX[type].replaceAll('$', value);
  // A message that has only numbers has a small fixed bound, unless it is a body of a PeerMessage, which uses that message's
  // bound.
  return fieldsArray.every(isNumber) && parent.name !== 'PeerMessage' ? 12 * fieldsArray.length : 'bytesMax';
}

function writeField(field) {
  const { id, type, repeated } = field;
  const member = `message.${field.name}`;
  if (isPacked(field)) return `writer.packed(${id}, ${member});`;
  const value = repeated ? 'item' : member;
  const ifThere = isMessage(field) || isOptional(field) ? `if (${member}) ` : '';
  const head = repeated ? `for (const item of ${member}${isOptional(field) ? ' ?? []' : ''}) ` : ifThere;
  if (isEnum(field)) return `${head}writer.uint(${id}, ${type}.indexOf(${value}));`;
  if (type in RARE) return `${head}writer.element(${id}, ${lowerFirst(type)}Codec.serialize(${value}));`;
  if (!isMessage(field))
    return `${head}writer.${SCALARS[type][repeated ? 'element' : 'method']}(${id}, ${value});`;
  if (field.resolvedType.fieldsArray.length === 0) return `${head}writer.element(${id}, EMPTY_BYTES);`;
  const passed = needsBound(field.resolvedType) ? ', max' : '';
  return `${head}{ const max = ${boundOf(field, value)}, mark = writer.begin(${id}, max); write${type}(writer, ${value}${passed}); writer.end(mark); }`;
}

function needsBound({ fieldsArray }) {
  return fieldsArray.some(
    (field) => isMessage(field) && !(field.type in RARE) && boundOf(field, '') === 'bytesMax',
  );
}

function writer(type) {
  if (type.fieldsArray.length === 0) return [];
  const last = WRITTEN_LAST[type.name] ?? [];
  const fields = type.fieldsArray.toSorted((a, b) => last.indexOf(a.name) - last.indexOf(b.name));
  return [
    `function write${type.name}(writer: ProtoWriter, message: ${typeName(type.name)}${needsBound(type) ? ', bytesMax: number' : ''}): void {`,
    fields.map((field) => `  ${writeField(field)}`),
    '}',
  ];
}

function readValue(field) {
  const { type } = field;
  if (isEnum(field)) return `reader.named(${type}, '${CALLED[type] ?? type}')`;
  if (type in RARE) return `${lowerFirst(type)}Codec.deserialize(reader.bytes())`;
  if (!isMessage(field))
    return `reader.${SCALARS[type].method}(${LIKELY[pathOf(field)] ?? ''})${pathOf(field) in NARROWED ? ' as never' : ''}`;
  const before = field.repeated && looksBack(field.resolvedType) ? `, message.${field.name}.at(-1)` : '';
  return `read${type}(reader, reader.enter()${before})`;
}

function readElement(field) {
  const list = `message.${field.name}`;
  const max = ITEMS_MAX[pathOf(field)];
  const isCounted = COUNTED.includes(pathOf(field));
  if (isPacked(field))
    return [isCounted ? `reader.count(reader.uints(${list}, ${max}));` : `reader.uints(${list}, ${max});`];
  return [
    isCounted ? 'reader.count(1);' : [],
    max ? `if (${list}.length === ${max}) throw tooMany(${max});` : [],
    `${isReadonly(field) || isOptional(field) ? `(${list} as unknown[])` : list}.push(${readValue(field)});`,
  ].flat();
}

function readField(field) {
  if (field.repeated) return readElement(field);
  const assignment = `message.${field.name} = ${readValue(field)};`;
  if (!field.partOf) return [assignment];
  const which = `message.${field.partOf.name}`;
  const clearing = EXCLUSIVE.includes(pathOf(field.partOf))
    ? [`if (${which}) message[${which}] = null;`]
    : [];
  return [...clearing, assignment, `${which} = '${field.name}';`];
}

function reader(type) {
  const name = typeName(type.name);
  // The reader builds a single object literal. Spreads cost microseconds, which is a fifth of a client's time for a get.
  const members = type.fieldsArray.flatMap((field) => [
    ...(opensOneof(field) ? [`${field.partOf.name}: undefined as never`] : []),
    ...(field.partOf && SPARSE.includes(pathOf(field.partOf)) ? [] : [`${field.name}: ${zeroOf(field)}`]),
  ]);
  const cases = type.fieldsArray.map((field) => `if (field === ${field.id}) ${block(readField(field))}`);
  return [
    `function read${type.name}(reader: ProtoReader, outer: number${looksBack(type) ? `, before?: ${name}` : ''}): ${name} {`,
    `  const message: Writable<${name}> = { ${members.join(', ')} };`,
    '  for (let field = reader.next(); field !== 0; field = reader.next())',
    `    ${[...cases, 'reader.skip();'].join('\n    else ')}`,
    '  reader.leave(outer);',
    '  return message;',
    '}',
  ];
}

const SIDES = {
  serialize: (name) =>
    `serialize(message: wire.${name}) { const writer = new ProtoWriter(${ROOTS[name] ?? 128}); write${name}(writer, message); return writer.finish(); }`,
  deserialize: (name) => `deserialize: (bytes: Buffer) => read${name}(new ProtoReader(bytes), bytes.length)`,
};

/** Returns the lines of compiled-codecs.ts, in nested lists. */
export function codecsOf(schema) {
  const roots = Object.keys(ROOTS).map((name) => schema.get(name));
  reachedFrom(roots).forEach(check);
  const rare = Object.entries(RARE).map(([name, side]) => {
    const library = `libraryCodec<${typeName(name)}>('${name}')`;
    const head = `export const ${lowerFirst(name)}Codec =`;
    if (side === null) return `${head} ${library};`;
    return [
      `${head} { ...${library}, ${SIDES[side](name)} };`,
      (side === 'serialize' ? writer : reader)(schema.get(name)),
    ];
  });
  return [
    `/**
 * Readers and writers of the messages of the data path; scripts/schema/codecs.mjs has their rules. If a oneof has no known member,
 * the property that names its member stays undefined. Validation refuses such a request, and a replica ignores such a message.
 */
import { ${[...new Set(Object.values(ITEMS_MAX))].join(', ')} } from '../../common/limits.ts';
import type { Replica, RouterRecord } from '../../common/cluster/topology.ts';
import type * as wire from '../protocol/index.ts';
import { sizeOfPeerMessage, sizeOfReply, sizeOfRequest } from '../protocol/index.ts';
import { libraryCodec } from './library-codec.ts';
import { EMPTY_BYTES, ProtoReader, ProtoWriter, tooMany } from './protobuf.ts';

type Writable<T> = { -readonly [Name in keyof T]: T[Name] };

/** The codecs, by the names of their messages. */
export const compiledCodecs = {`,
    roots.map(({ name }) => [
      `  ${lowerFirst(name)}: {`,
      Object.values(SIDES).map((side) => `    ${side(name)},`),
      '  },',
    ]),
    '};',
    rare,
    reachedFrom(roots, Object.keys(RARE)).map((type) =>
      type.values
        ? `const ${type.name} = [${quoted(Object.keys(type.values)).join(', ')}] as const;`
        : ['', writer(type), reader(type)],
    ),
  ];
}
