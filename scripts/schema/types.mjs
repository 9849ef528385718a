/**
 * Generates the TypeScript types of the messages, with the comments of the schema. The tables below hold the rules that a
 * proto file cannot express.
 */

const SCALARS = { string: 'string', bytes: 'Uint8Array', bool: 'boolean', sint64: 'number | bigint' };
/** Enums whose own names mean something else in the SDK. */
const RENAMED = { Ack: 'AckName', ReadLevel: 'ReadLevelName' };
/** The string fields that have only a few values, each with its type. */
export const NARROWED = {
  'Hello.role': "'client' | 'router' | 'node'",
  'Welcome.role': "'router' | 'node'",
  'SlowEntry.role': "'router' | 'node'",
  'Failure.outcome': 'Outcome',
  'Receipt.durability': "'leader' | 'quorum' | 'all'",
  'TransactionConflict.reason': "'written' | 'locked' | 'reserved' | 'expired' | 'untracked'",
  'TransactionReply.state': "'' | 'aborted' | 'pending' | 'lost'",
  'ConflictCount.reason': "TransactionConflict['reason']",
  'ParticipantState.state': "'locked' | 'released' | 'unknown'",
  'AwaitedPartition.reason': "'no_quorum' | 'no_leader' | 'no_answer' | 'decisions_lost' | 'slow'",
  'ReplicaReport.state': 'ReplicaState',
  'Security.tls': "'on' | 'both' | 'off'",
  'LinkReport.direction': "'in' | 'out'",
  'LinkReport.state': "'copying' | 'following' | 'gap' | 'unknown'",
  'MoveTopologyReply.state': "'possible' | 'moved' | 'there'",
};
/** Fields that a sender may leave out, beside the members of oneofs. */
const OPTIONAL = {
  Hello: ['router', 'forwardedFor'],
  Failure: ['rateLimit', 'rateUnit', 'modulus'],
  Welcome: ['term', 'standby', 'basePartitions'],
  Heartbeat: ['security', 'vitals', 'condition', 'profiling'],
  NodeStatus: ['security', 'vitals'],
  NodeVitals: [
    'oldLocks',
    'clockAheadMs',
    'clockBehindMs',
    'logAheadMs',
    'clients',
    'clientsMax',
    'oversizedSnapshots',
  ],
  ServerMessage: ['routers', 'partitions'],
  ControllerMessage: ['routers'],
  PutOperation: ['keepTtl'],
  Request: [
    'condition',
    'idempotencyKey',
    'sharedReads',
    'saltIn',
    'saltSet',
    'beside',
    'userId',
    'timed',
    'traceLinks',
    'tracked',
    'modulus',
    'lowPriority',
    'salvage',
  ],
  Reply: ['timing', 'waitedMs'],
  Timing: ['isNodeUntimed'],
  IncrementOperation: ['unread'],
  BatchOperation: ['run', 'probe'],
  BatchItem: ['condition'],
  TransactOperation: ['link'],
  TransactionItem: ['condition', 'expiresAt', 'idempotencyKey'],
  LogStamp: ['fence', 'oldestLock', 'hasRecords', 'earliestTime', 'latestTime', 'hasAdds'],
  LinkReport: ['relation', 'isSourceReadOnly', 'sendsVerdicts'],
  LinksRequest: ['verdict'],
  TransactionRead: ['isRange', 'to', 'partition', 'modulus'],
  SnapshotOperation: ['view', 'holdMs', 'transaction', 'counter'],
  TransactionRequest: ['part', 'mayWait', 'vote', 'commitIndex', 'allVoters'],
  TransactionReply: ['index', 'items', 'conflict', 'code', 'state'],
  Change: ['transaction', 'partition'],
  SaltOperation: ['counter', 'delta'],
  Salts: ['set', 'delta', 'index'],
  ScanOperation: [
    'from',
    'to',
    'reverse',
    'rowsMax',
    'content',
    'view',
    'viewUse',
    'packed',
    'keyspacesOnly',
    'readable',
    'backup',
    'valuesAfter',
    'records',
  ],
  WatchOperation: [
    'archive',
    'archiveTarget',
    'archivedIndex',
    'oneEntry',
    'records',
    'recordsExpiredAt',
    'adds',
    'subscription',
  ],
  Value: ['salts', 'expired'],
  Receipt: ['salts', 'transaction'],
  Row: ['expiresAt'],
  Rows: ['index', 'count', 'view', 'packed', 'backup', 'hasRecords'],
  Changes: ['more', 'archive', 'time', 'clock', 'stamp', 'news'],
  WatchSubscription: ['id', 'sequence', 'base', 'logs'],
  WatchedRange: ['after', 'id', 'onlyIn'],
  WatchNews: ['oldestIndex', 'newestIndex', 'joinableIndex', 'logs', 'isUnknown', 'withheld', 'retryAfterMs'],
  SnapshotPartition: ['time', 'modulus'],
  MovesReply: ['avoidsSickNodes'],
  PeerMessage: ['relayed'],
  GetsOperation: ['get'],
  Probe: ['decidedIndex'],
  Append: ['traces', 'archivedIndex', 'reserveIndex', 'packedEntries'],
  ReplicaReport: ['lacksArchiveLog', 'split', 'laggingVoters', 'sendsSnapshot', 'asksForReplacement'],
  SnapshotOffer: ['bytes', 'isUrgent'],
  SnapshotPull: ['waitMs'],
  Prepare: ['split'],
  AppendReply: ['readsStale', 'diskState'],
  BackupsRequest: ['startFailure'],
  BackupTargetReport: ['state'],
};
/**
 * The lists that are typed as readonly, because their sender keeps using them: lists of these types, and lists in these
 * messages.
 */
const READONLY_OF = ['Replica', 'RouterRecord', 'string'];
const READONLY_IN = [
  'Heartbeat',
  'HotReply',
  'SaltedKey',
  'GiveUpRequest',
  'MovesReply',
  'ScrubRequest',
  'ScrubReply',
];

export const lowerFirst = (name) => name[0].toLowerCase() + name.slice(1);
export const pathOf = (field) => `${field.parent.name}.${field.name}`;
export const isMessage = (field) => field.resolvedType?.fields !== undefined;
export const isOptional = (field) => field.partOf || OPTIONAL[field.parent.name]?.includes(field.name);
export const isReadonly = (field) =>
  READONLY_OF.includes(field.type) || READONLY_IN.includes(field.parent.name);
export const quoted = (names) => names.map((name) => `'${name}'`);
/** Returns true if the property that names a oneof's member is declared just before this field. */
export const opensOneof = (field) =>
  field.partOf?.fieldsArray[0] === field && !field.options?.proto3_optional;

/** Returns these messages and all messages and enums that they contain, without those named in `except`. */
export function reachedFrom(roots, except = []) {
  const reached = new Set(roots);
  for (const { fieldsArray = [] } of reached)
    for (const { resolvedType, type } of fieldsArray)
      if (resolvedType && !except.includes(type)) reached.add(resolvedType);
  return [...reached];
}

/** Returns the comments above messages and enums by name, and those behind fields by `name.number`. */
function commentsOf(source) {
  const comments = new Map();
  const plain = (text) => text.replace(/\s*\/\/ /g, ' ').trim();
  for (const [, above, name, body] of source.matchAll(
    /((?:^\/\/ .*\n)*)^(?:message|enum) (\w+) \{(\}|[\s\S]*?^\})/gm,
  )) {
    comments.set(name, plain(above));
    for (const [, id, behind] of body.matchAll(/= (\d+);( +\/\/ .*(?:\n {8,}\/\/ .*)*)/g))
      comments.set(`${name}.${id}`, ` // ${plain(behind)}`);
  }
  return comments;
}

function typeOf(field) {
  const named = field.resolvedType ? (RENAMED[field.type] ?? field.type) : (SCALARS[field.type] ?? 'number');
  if (field.repeated) return `${isReadonly(field) ? 'readonly ' : ''}${named}[]`;
  return isMessage(field) ? `${named} | null` : (NARROWED[pathOf(field)] ?? named);
}

function declare({ name, values, fieldsArray }, comments) {
  if (values) return `export type ${RENAMED[name] ?? name} = ${quoted(Object.keys(values)).join(' | ')};`;
  if (fieldsArray.length === 0) return `export type ${name} = Record<string, never>;`;
  const members = fieldsArray.map((field) => [
    opensOneof(field)
      ? `  ${field.partOf.name}: ${quoted(field.partOf.oneof).join(' | ')}; // names the field that is set`
      : [],
    `  ${field.name}${isOptional(field) ? '?' : ''}: ${typeOf(field)};${comments.get(`${name}.${field.id}`) ?? ''}`,
  ]);
  return [`export interface ${name} {`, members, '}'];
}

/** Returns the lines of messages.ts, in nested lists. */
export function typesOf(schema, source) {
  const comments = commentsOf(source);
  // These types are stored as well as sent, so src/common/cluster/topology.ts declares them.
  const ofTopology = reachedFrom([schema.get('Topology')], ['Ack']);
  const declared = schema.nestedArray.filter((item) => !item.methods && !ofTopology.includes(item));
  const methods = schema.nestedArray.flatMap((item) => item.methodsArray ?? []);
  const used = [
    ...declared.flatMap((item) => item.fieldsArray ?? []).map((field) => field.type),
    ...methods.map((method) => method.responseType),
  ];
  const imported = ofTopology.map(({ name }) => name).filter((name) => used.includes(name));
  return [
    `/**
 * The messages as the codecs deliver them: camelCase, enums by name, defaults filled in, absent messages null. Integers are numbers;
 * a signed one of 64 bits is a number while it is a safe integer, else a bigint. The pure cores use these types directly: there
 * is no second model to translate into.
 */
import type { Outcome } from '../../common/errors.ts';
import type { ${imported.join(', ')} } from '../../common/cluster/topology.ts';

export type ReplicaState = 'follower' | 'leader' | 'learner' | 'damaged' | 'removed';`,
    declared.map((item) => [
      comments.get(item.name) ? `/** ${comments.get(item.name)} */` : [],
      declare(item, comments),
    ]),
    '/** The methods of all services. */',
    'export interface Rpcs {',
    methods.map(
      (rpc) => `  ${lowerFirst(rpc.name)}: { request: ${rpc.requestType}; response: ${rpc.responseType} };`,
    ),
    '}',
  ];
}
