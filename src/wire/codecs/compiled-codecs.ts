/** @generated from proto/ringkeep.proto by `node scripts/make-schema.mjs`. Do not edit. */
/**
 * Readers and writers of the messages of the data path; scripts/schema/codecs.mjs has their rules. If a oneof has no known member,
 * the property that names its member stays undefined. Validation refuses such a request, and a replica ignores such a message.
 */
import { MESSAGE_ITEMS_MAX, SESSION_MARKS_MAX, SALT_COPIES_MAX, PROBE_KEYS_MAX, PARTITIONS_MAX, SUBSCRIPTION_RANGES_MAX } from '../../common/limits.ts';
import type { Replica, RouterRecord } from '../../common/cluster/topology.ts';
import type * as wire from '../protocol/index.ts';
import { sizeOfPeerMessage, sizeOfReply, sizeOfRequest } from '../protocol/index.ts';
import { libraryCodec } from './library-codec.ts';
import { EMPTY_BYTES, ProtoReader, ProtoWriter, tooMany } from './protobuf.ts';

type Writable<T> = { -readonly [Name in keyof T]: T[Name] };

/** The codecs, by the names of their messages. */
export const compiledCodecs = {
  clientMessage: {
    serialize(message: wire.ClientMessage) { const writer = new ProtoWriter(message.requests.reduce((sum, request) => sum + sizeOfRequest(request), 64)); writeClientMessage(writer, message); return writer.finish(); },
    deserialize: (bytes: Buffer) => readClientMessage(new ProtoReader(bytes), bytes.length),
  },
  serverMessage: {
    serialize(message: wire.ServerMessage) { const writer = new ProtoWriter(message.replies.reduce((sum, reply) => sum + sizeOfReply(reply), 64)); writeServerMessage(writer, message); return writer.finish(); },
    deserialize: (bytes: Buffer) => readServerMessage(new ProtoReader(bytes), bytes.length),
  },
  peerBatch: {
    serialize(message: wire.PeerBatch) { const writer = new ProtoWriter(message.messages.reduce((sum, each) => sum + sizeOfPeerMessage(each), 64)); writePeerBatch(writer, message); return writer.finish(); },
    deserialize: (bytes: Buffer) => readPeerBatch(new ProtoReader(bytes), bytes.length),
  },
  unaryRequest: {
    serialize(message: wire.UnaryRequest) { const writer = new ProtoWriter(64); writeUnaryRequest(writer, message); return writer.finish(); },
    deserialize: (bytes: Buffer) => readUnaryRequest(new ProtoReader(bytes), bytes.length),
  },
  receipt: {
    serialize(message: wire.Receipt) { const writer = new ProtoWriter(120); writeReceipt(writer, message); return writer.finish(); },
    deserialize: (bytes: Buffer) => readReceipt(new ProtoReader(bytes), bytes.length),
  },
};
export const helloCodec = { ...libraryCodec<wire.Hello>('Hello'), serialize(message: wire.Hello) { const writer = new ProtoWriter(128); writeHello(writer, message); return writer.finish(); } };
function writeHello(writer: ProtoWriter, message: wire.Hello): void {
  writer.uint(1, message.protocolMin);
  writer.uint(2, message.protocolMax);
  writer.text(3, message.clusterId);
  writer.text(4, message.role);
  writer.text(5, message.nodeId);
  writer.text(6, message.incarnation);
  writer.uint(7, message.boot);
  writer.bytes(8, message.clientId);
  writer.bytes(9, message.auth);
  writer.text(10, message.expectedNode);
  writer.text(11, message.storeId);
  if (message.router) writer.element(12, routerRecordCodec.serialize(message.router));
  if (message.forwardedFor) writer.text(13, message.forwardedFor);
}
export const welcomeCodec = { ...libraryCodec<wire.Welcome>('Welcome'), deserialize: (bytes: Buffer) => readWelcome(new ProtoReader(bytes), bytes.length) };
function readWelcome(reader: ProtoReader, outer: number): wire.Welcome {
  const message: Writable<wire.Welcome> = { protocol: 0, clusterId: '', role: '' as never, nodeId: '', boot: 0, partitions: 0, maxInFlight: 0, keyBytesMax: 0, valueBytesMax: 0, storeId: '', term: 0, standby: false, basePartitions: 0 };
  for (let field = reader.next(); field !== 0; field = reader.next())
    if (field === 1) message.protocol = reader.uint();
    else if (field === 2) message.clusterId = reader.text();
    else if (field === 3) message.role = reader.text() as never;
    else if (field === 4) message.nodeId = reader.text();
    else if (field === 5) message.boot = reader.uint();
    else if (field === 6) message.partitions = reader.uint();
    else if (field === 7) message.maxInFlight = reader.uint();
    else if (field === 8) message.keyBytesMax = reader.uint();
    else if (field === 9) message.valueBytesMax = reader.uint();
    else if (field === 10) message.storeId = reader.text();
    else if (field === 11) message.term = reader.uint();
    else if (field === 12) message.standby = reader.bool();
    else if (field === 13) message.basePartitions = reader.uint();
    else reader.skip();
  reader.leave(outer);
  return message;
}
export const failureCodec = libraryCodec<wire.Failure>('Failure');
export const routerRecordCodec = libraryCodec<RouterRecord>('RouterRecord');

function writeClientMessage(writer: ProtoWriter, message: wire.ClientMessage): void {
  if (message.hello) writer.element(1, helloCodec.serialize(message.hello));
  for (const item of message.requests) { const max = sizeOfRequest(item), mark = writer.begin(2, max); writeRequest(writer, item, max); writer.end(mark); }
  writer.packed(3, message.cancels);
  for (const item of message.credits) { const max = 24, mark = writer.begin(4, max); writeCredit(writer, item); writer.end(mark); }
}
function readClientMessage(reader: ProtoReader, outer: number): wire.ClientMessage {
  const message: Writable<wire.ClientMessage> = { hello: null, requests: [], cancels: [], credits: [] };
  for (let field = reader.next(); field !== 0; field = reader.next())
    if (field === 1) message.hello = helloCodec.deserialize(reader.bytes());
    else if (field === 2) { reader.count(1); message.requests.push(readRequest(reader, reader.enter(), message.requests.at(-1))); }
    else if (field === 3) reader.count(reader.uints(message.cancels, MESSAGE_ITEMS_MAX));
    else if (field === 4) { reader.count(1); message.credits.push(readCredit(reader, reader.enter())); }
    else reader.skip();
  reader.leave(outer);
  return message;
}

function writeServerMessage(writer: ProtoWriter, message: wire.ServerMessage): void {
  if (message.welcome) writer.element(1, welcomeCodec.serialize(message.welcome));
  for (const item of message.replies) { const max = sizeOfReply(item), mark = writer.begin(2, max); writeReply(writer, item, max); writer.end(mark); }
  writer.bool(3, message.goaway);
  if (message.failure) writer.element(4, failureCodec.serialize(message.failure));
  for (const item of message.routers ?? []) writer.element(5, routerRecordCodec.serialize(item));
  if (message.partitions) writer.uint(6, message.partitions);
}
function readServerMessage(reader: ProtoReader, outer: number): wire.ServerMessage {
  const message: Writable<wire.ServerMessage> = { welcome: null, replies: [], goaway: false, failure: null, routers: [], partitions: 0 };
  for (let field = reader.next(); field !== 0; field = reader.next())
    if (field === 1) message.welcome = welcomeCodec.deserialize(reader.bytes());
    else if (field === 2) message.replies.push(readReply(reader, reader.enter()));
    else if (field === 3) message.goaway = reader.bool();
    else if (field === 4) message.failure = failureCodec.deserialize(reader.bytes());
    else if (field === 5) (message.routers as unknown[]).push(routerRecordCodec.deserialize(reader.bytes()));
    else if (field === 6) message.partitions = reader.uint();
    else reader.skip();
  reader.leave(outer);
  return message;
}

function writePeerBatch(writer: ProtoWriter, message: wire.PeerBatch): void {
  if (message.welcome) writer.element(1, welcomeCodec.serialize(message.welcome));
  if (message.failure) writer.element(2, failureCodec.serialize(message.failure));
  for (const item of message.messages) { const max = sizeOfPeerMessage(item), mark = writer.begin(3, max); writePeerMessage(writer, item, max); writer.end(mark); }
}
function readPeerBatch(reader: ProtoReader, outer: number): wire.PeerBatch {
  const message: Writable<wire.PeerBatch> = { welcome: null, failure: null, messages: [] };
  for (let field = reader.next(); field !== 0; field = reader.next())
    if (field === 1) message.welcome = welcomeCodec.deserialize(reader.bytes());
    else if (field === 2) message.failure = failureCodec.deserialize(reader.bytes());
    else if (field === 3) message.messages.push(readPeerMessage(reader, reader.enter(), message.messages.at(-1)));
    else reader.skip();
  reader.leave(outer);
  return message;
}

function writeUnaryRequest(writer: ProtoWriter, message: wire.UnaryRequest): void {
  if (message.hello) writer.element(1, helloCodec.serialize(message.hello));
  if (message.request) { const max = sizeOfRequest(message.request), mark = writer.begin(2, max); writeRequest(writer, message.request, max); writer.end(mark); }
}
function readUnaryRequest(reader: ProtoReader, outer: number): wire.UnaryRequest {
  const message: Writable<wire.UnaryRequest> = { hello: null, request: null };
  for (let field = reader.next(); field !== 0; field = reader.next())
    if (field === 1) message.hello = helloCodec.deserialize(reader.bytes());
    else if (field === 2) message.request = readRequest(reader, reader.enter());
    else reader.skip();
  reader.leave(outer);
  return message;
}

function writeReceipt(writer: ProtoWriter, message: wire.Receipt): void {
  writer.uint(1, message.partition);
  writer.uint(2, message.epoch);
  writer.uint(3, message.version);
  writer.text(4, message.durability);
  writer.uint(5, message.logTime);
  writer.bool(6, message.duplicate);
  writer.sint(7, message.counter);
  writer.bool(8, message.conditionFailed);
  writer.uint(9, message.index);
  for (const item of message.items) { const max = 36, mark = writer.begin(10, max); writeReceiptItem(writer, item); writer.end(mark); }
  writer.bool(11, message.repeated);
  if (message.salts) { const max = 44 + message.salts.partitions.length * 10, mark = writer.begin(12, max); writeSalts(writer, message.salts); writer.end(mark); }
  if (message.transaction) { const max = message.transaction.id.length * 3 + 32 * message.transaction.positions.length + (message.transaction.conflict ? message.transaction.conflict.keyspace.length * 3 + message.transaction.conflict.key.length + message.transaction.conflict.reason.length * 3 : 0) + 64, mark = writer.begin(13, max); writeTransactionReceipt(writer, message.transaction, max); writer.end(mark); }
}
function readReceipt(reader: ProtoReader, outer: number): wire.Receipt {
  const message: Writable<wire.Receipt> = { partition: 0, epoch: 0, version: 0, durability: '' as never, logTime: 0, duplicate: false, counter: 0, conditionFailed: false, index: 0, items: [], repeated: false, salts: null, transaction: null };
  for (let field = reader.next(); field !== 0; field = reader.next())
    if (field === 1) message.partition = reader.uint();
    else if (field === 2) message.epoch = reader.uint();
    else if (field === 3) message.version = reader.uint();
    else if (field === 4) message.durability = reader.text('quorum') as never;
    else if (field === 5) message.logTime = reader.uint();
    else if (field === 6) message.duplicate = reader.bool();
    else if (field === 7) message.counter = reader.sint();
    else if (field === 8) message.conditionFailed = reader.bool();
    else if (field === 9) message.index = reader.uint();
    else if (field === 10) message.items.push(readReceiptItem(reader, reader.enter()));
    else if (field === 11) message.repeated = reader.bool();
    else if (field === 12) message.salts = readSalts(reader, reader.enter());
    else if (field === 13) message.transaction = readTransactionReceipt(reader, reader.enter());
    else reader.skip();
  reader.leave(outer);
  return message;
}

function writeRequest(writer: ProtoWriter, message: wire.Request, bytesMax: number): void {
  writer.uint(1, message.id);
  writer.uint(2, message.timeLeftMs);
  writer.text(3, message.keyspace);
  writer.bytes(4, message.key);
  writer.bytes(5, message.clientId);
  writer.uint(6, message.sequence);
  writer.uint(7, message.lowWater);
  writer.uint(8, message.sessionTime);
  writer.uint(9, message.attempt);
  writer.uint(10, Ack.indexOf(message.ack));
  writer.text(11, message.traceParent);
  if (message.condition) { const max = 24, mark = writer.begin(17, max); writeCondition(writer, message.condition); writer.end(mark); }
  if (message.get) { const max = 48 + 32 * message.get.early.length, mark = writer.begin(12, max); writeGetOperation(writer, message.get); writer.end(mark); }
  if (message.put) { const max = message.put.value.length + 32, mark = writer.begin(13, max); writePutOperation(writer, message.put); writer.end(mark); }
  if (message.delete) writer.element(14, EMPTY_BYTES);
  if (message.increment) { const max = 36, mark = writer.begin(15, max); writeIncrementOperation(writer, message.increment); writer.end(mark); }
  if (message.scan) { const max = message.scan.cursor.length + (message.scan.from?.length ?? 0) + (message.scan.to?.length ?? 0) + (message.scan.view?.length ?? 0) * 3 + (message.scan.readable?.names.reduce((sum, name) => sum + name.length * 3 + 6, 0) ?? 0) + 160, mark = writer.begin(16, max); writeScanOperation(writer, message.scan, max); writer.end(mark); }
  if (message.touch) { const max = 12, mark = writer.begin(18, max); writeTouchOperation(writer, message.touch); writer.end(mark); }
  if (message.batch) { const max = bytesMax, mark = writer.begin(19, max); writeBatchOperation(writer, message.batch); writer.end(mark); }
  if (message.gets) { const max = bytesMax, mark = writer.begin(27, max); writeGetsOperation(writer, message.gets); writer.end(mark); }
  if (message.transact) { const max = bytesMax, mark = writer.begin(32, max); writeTransactOperation(writer, message.transact); writer.end(mark); }
  if (message.validate) { const max = bytesMax, mark = writer.begin(33, max); writeValidateOperation(writer, message.validate); writer.end(mark); }
  if (message.reserve) { const max = bytesMax, mark = writer.begin(34, max); writeReserveOperation(writer, message.reserve); writer.end(mark); }
  if (message.snapshot) { const max = bytesMax, mark = writer.begin(35, max); writeSnapshotOperation(writer, message.snapshot, max); writer.end(mark); }
  if (message.timed) writer.bool(29, message.timed);
  if (message.traceLinks) writer.text(30, message.traceLinks);
  if (message.tracked) writer.bool(31, message.tracked);
  if (message.modulus) writer.uint(36, message.modulus);
  if (message.lowPriority) writer.bool(37, message.lowPriority);
  if (message.salvage) writer.bool(38, message.salvage);
  if (message.idempotencyKey) writer.bytes(20, message.idempotencyKey);
  if (message.sharedReads) writer.uint(21, message.sharedReads);
  if (message.saltIn) writer.uint(22, message.saltIn);
  if (message.saltSet) writer.uint(25, message.saltSet);
  if (message.beside) writer.uint(23, message.beside);
  if (message.salt) { const max = 36, mark = writer.begin(24, max); writeSaltOperation(writer, message.salt); writer.end(mark); }
  if (message.watch) { const max = bytesMax, mark = writer.begin(26, max); writeWatchOperation(writer, message.watch, max); writer.end(mark); }
  if (message.userId) writer.uint(28, message.userId);
}
function readRequest(reader: ProtoReader, outer: number, before?: wire.Request): wire.Request {
  const message: Writable<wire.Request> = { id: 0, timeLeftMs: 0, keyspace: '', key: EMPTY_BYTES, clientId: EMPTY_BYTES, sequence: 0, lowWater: 0, sessionTime: 0, attempt: 0, ack: 'ACK_QUORUM', traceParent: '', condition: null, operation: undefined as never, get: null, put: null, delete: null, increment: null, scan: null, touch: null, batch: null, salt: null, watch: null, gets: null, transact: null, validate: null, reserve: null, snapshot: null, sharedReads: 0, idempotencyKey: EMPTY_BYTES, saltIn: 0, saltSet: 0, beside: 0, userId: 0, timed: false, traceLinks: '', tracked: false, modulus: 0, lowPriority: false, salvage: false };
  for (let field = reader.next(); field !== 0; field = reader.next())
    if (field === 1) message.id = reader.uint();
    else if (field === 2) message.timeLeftMs = reader.uint();
    else if (field === 3) message.keyspace = reader.text(before?.keyspace);
    else if (field === 4) message.key = reader.bytes();
    else if (field === 5) message.clientId = reader.bytes();
    else if (field === 6) message.sequence = reader.uint();
    else if (field === 7) message.lowWater = reader.uint();
    else if (field === 8) message.sessionTime = reader.uint();
    else if (field === 9) message.attempt = reader.uint();
    else if (field === 10) message.ack = reader.named(Ack, 'acknowledgement level');
    else if (field === 11) message.traceParent = reader.text();
    else if (field === 17) message.condition = readCondition(reader, reader.enter());
    else if (field === 12) { if (message.operation) message[message.operation] = null; message.get = readGetOperation(reader, reader.enter()); message.operation = 'get'; }
    else if (field === 13) { if (message.operation) message[message.operation] = null; message.put = readPutOperation(reader, reader.enter()); message.operation = 'put'; }
    else if (field === 14) { if (message.operation) message[message.operation] = null; message.delete = readDeleteOperation(reader, reader.enter()); message.operation = 'delete'; }
    else if (field === 15) { if (message.operation) message[message.operation] = null; message.increment = readIncrementOperation(reader, reader.enter()); message.operation = 'increment'; }
    else if (field === 16) { if (message.operation) message[message.operation] = null; message.scan = readScanOperation(reader, reader.enter()); message.operation = 'scan'; }
    else if (field === 18) { if (message.operation) message[message.operation] = null; message.touch = readTouchOperation(reader, reader.enter()); message.operation = 'touch'; }
    else if (field === 19) { if (message.operation) message[message.operation] = null; message.batch = readBatchOperation(reader, reader.enter()); message.operation = 'batch'; }
    else if (field === 24) { if (message.operation) message[message.operation] = null; message.salt = readSaltOperation(reader, reader.enter()); message.operation = 'salt'; }
    else if (field === 26) { if (message.operation) message[message.operation] = null; message.watch = readWatchOperation(reader, reader.enter()); message.operation = 'watch'; }
    else if (field === 27) { if (message.operation) message[message.operation] = null; message.gets = readGetsOperation(reader, reader.enter()); message.operation = 'gets'; }
    else if (field === 32) { if (message.operation) message[message.operation] = null; message.transact = readTransactOperation(reader, reader.enter()); message.operation = 'transact'; }
    else if (field === 33) { if (message.operation) message[message.operation] = null; message.validate = readValidateOperation(reader, reader.enter()); message.operation = 'validate'; }
    else if (field === 34) { if (message.operation) message[message.operation] = null; message.reserve = readReserveOperation(reader, reader.enter()); message.operation = 'reserve'; }
    else if (field === 35) { if (message.operation) message[message.operation] = null; message.snapshot = readSnapshotOperation(reader, reader.enter()); message.operation = 'snapshot'; }
    else if (field === 21) message.sharedReads = reader.uint();
    else if (field === 20) message.idempotencyKey = reader.bytes();
    else if (field === 22) message.saltIn = reader.uint();
    else if (field === 25) message.saltSet = reader.uint();
    else if (field === 23) message.beside = reader.uint();
    else if (field === 28) message.userId = reader.uint();
    else if (field === 29) message.timed = reader.bool();
    else if (field === 30) message.traceLinks = reader.text();
    else if (field === 31) message.tracked = reader.bool();
    else if (field === 36) message.modulus = reader.uint();
    else if (field === 37) message.lowPriority = reader.bool();
    else if (field === 38) message.salvage = reader.bool();
    else reader.skip();
  reader.leave(outer);
  return message;
}

function writeCredit(writer: ProtoWriter, message: wire.Credit): void {
  writer.uint(1, message.id);
  writer.uint(2, message.replies);
}
function readCredit(reader: ProtoReader, outer: number): wire.Credit {
  const message: Writable<wire.Credit> = { id: 0, replies: 0 };
  for (let field = reader.next(); field !== 0; field = reader.next())
    if (field === 1) message.id = reader.uint();
    else if (field === 2) message.replies = reader.uint();
    else reader.skip();
  reader.leave(outer);
  return message;
}

function writeReply(writer: ProtoWriter, message: wire.Reply, bytesMax: number): void {
  writer.uint(1, message.id);
  writer.bool(2, message.end);
  if (message.value) { const max = message.value.value.length + 200, mark = writer.begin(3, max); writeValue(writer, message.value); writer.end(mark); }
  if (message.receipt) { const max = bytesMax, mark = writer.begin(4, max); writeReceipt(writer, message.receipt); writer.end(mark); }
  if (message.failure) writer.element(5, failureCodec.serialize(message.failure));
  if (message.rows) { const max = bytesMax, mark = writer.begin(6, max); writeRows(writer, message.rows); writer.end(mark); }
  if (message.changes) { const max = bytesMax, mark = writer.begin(7, max); writeChanges(writer, message.changes, max); writer.end(mark); }
  if (message.values) { const max = bytesMax, mark = writer.begin(8, max); writeValues(writer, message.values); writer.end(mark); }
  if (message.snapshot) { const max = bytesMax, mark = writer.begin(10, max); writeSnapshotReply(writer, message.snapshot, max); writer.end(mark); }
  if (message.timing) { const max = bytesMax, mark = writer.begin(9, max); writeTiming(writer, message.timing); writer.end(mark); }
  if (message.waitedMs) writer.uint(11, message.waitedMs);
}
function readReply(reader: ProtoReader, outer: number): wire.Reply {
  const message: Writable<wire.Reply> = { id: 0, end: false, result: undefined as never, value: null, receipt: null, failure: null, rows: null, changes: null, values: null, snapshot: null, timing: null, waitedMs: 0 };
  for (let field = reader.next(); field !== 0; field = reader.next())
    if (field === 1) message.id = reader.uint();
    else if (field === 2) message.end = reader.bool();
    else if (field === 3) { message.value = readValue(reader, reader.enter()); message.result = 'value'; }
    else if (field === 4) { message.receipt = readReceipt(reader, reader.enter()); message.result = 'receipt'; }
    else if (field === 5) { message.failure = failureCodec.deserialize(reader.bytes()); message.result = 'failure'; }
    else if (field === 6) { message.rows = readRows(reader, reader.enter()); message.result = 'rows'; }
    else if (field === 7) { message.changes = readChanges(reader, reader.enter()); message.result = 'changes'; }
    else if (field === 8) { message.values = readValues(reader, reader.enter()); message.result = 'values'; }
    else if (field === 10) { message.snapshot = readSnapshotReply(reader, reader.enter()); message.result = 'snapshot'; }
    else if (field === 9) message.timing = readTiming(reader, reader.enter());
    else if (field === 11) message.waitedMs = reader.uint();
    else reader.skip();
  reader.leave(outer);
  return message;
}

function writePeerMessage(writer: ProtoWriter, message: wire.PeerMessage, bytesMax: number): void {
  writer.uint(1, message.partition);
  writer.text(2, message.from);
  writer.text(3, message.to);
  writer.uint(4, message.epoch);
  if (message.relayed) writer.bool(30, message.relayed);
  if (message.append) { const max = bytesMax, mark = writer.begin(5, max); writeAppend(writer, message.append, max); writer.end(mark); }
  if (message.appendReply) { const max = bytesMax, mark = writer.begin(6, max); writeAppendReply(writer, message.appendReply); writer.end(mark); }
  if (message.confirm) { const max = bytesMax, mark = writer.begin(7, max); writeConfirm(writer, message.confirm); writer.end(mark); }
  if (message.confirmReply) { const max = bytesMax, mark = writer.begin(8, max); writeConfirmReply(writer, message.confirmReply); writer.end(mark); }
  if (message.snapshotOffer) { const max = bytesMax, mark = writer.begin(9, max); writeSnapshotOffer(writer, message.snapshotOffer); writer.end(mark); }
  if (message.snapshotPull) { const max = bytesMax, mark = writer.begin(10, max); writeSnapshotPull(writer, message.snapshotPull); writer.end(mark); }
  if (message.snapshotChunk) { const max = bytesMax, mark = writer.begin(11, max); writeSnapshotChunk(writer, message.snapshotChunk); writer.end(mark); }
  if (message.scrub) { const max = bytesMax, mark = writer.begin(12, max); writeScrub(writer, message.scrub); writer.end(mark); }
  if (message.probe) { const max = bytesMax, mark = writer.begin(13, max); writeProbe(writer, message.probe); writer.end(mark); }
  if (message.probeReply) { const max = bytesMax, mark = writer.begin(14, max); writeProbeReply(writer, message.probeReply); writer.end(mark); }
  if (message.copyOrder) { const max = bytesMax, mark = writer.begin(15, max); writeCopyOrder(writer, message.copyOrder); writer.end(mark); }
  if (message.copyReply) { const max = bytesMax, mark = writer.begin(16, max); writeCopyReply(writer, message.copyReply); writer.end(mark); }
  if (message.counterOrder) { const max = bytesMax, mark = writer.begin(17, max); writeCounterOrder(writer, message.counterOrder); writer.end(mark); }
  if (message.counterReply) { const max = bytesMax, mark = writer.begin(18, max); writeCounterReply(writer, message.counterReply); writer.end(mark); }
  if (message.transactionRequest) { const max = bytesMax, mark = writer.begin(19, max); writeTransactionRequest(writer, message.transactionRequest, max); writer.end(mark); }
  if (message.transactionReply) { const max = bytesMax, mark = writer.begin(20, max); writeTransactionReply(writer, message.transactionReply, max); writer.end(mark); }
  if (message.clockProbe) { const max = bytesMax, mark = writer.begin(21, max); writeClockProbe(writer, message.clockProbe); writer.end(mark); }
  if (message.clockReply) { const max = bytesMax, mark = writer.begin(22, max); writeClockProbe(writer, message.clockReply); writer.end(mark); }
  if (message.ping) { const max = bytesMax, mark = writer.begin(23, max); writePing(writer, message.ping); writer.end(mark); }
  if (message.pong) { const max = bytesMax, mark = writer.begin(24, max); writePing(writer, message.pong); writer.end(mark); }
}
function readPeerMessage(reader: ProtoReader, outer: number, before?: wire.PeerMessage): wire.PeerMessage {
  const message: Writable<wire.PeerMessage> = { partition: 0, from: '', to: '', epoch: 0, relayed: false, body: undefined as never };
  for (let field = reader.next(); field !== 0; field = reader.next())
    if (field === 1) message.partition = reader.uint();
    else if (field === 2) message.from = reader.text(before?.from);
    else if (field === 3) message.to = reader.text(before?.to);
    else if (field === 4) message.epoch = reader.uint();
    else if (field === 30) message.relayed = reader.bool();
    else if (field === 5) { message.append = readAppend(reader, reader.enter()); message.body = 'append'; }
    else if (field === 6) { message.appendReply = readAppendReply(reader, reader.enter()); message.body = 'appendReply'; }
    else if (field === 7) { message.confirm = readConfirm(reader, reader.enter()); message.body = 'confirm'; }
    else if (field === 8) { message.confirmReply = readConfirmReply(reader, reader.enter()); message.body = 'confirmReply'; }
    else if (field === 9) { message.snapshotOffer = readSnapshotOffer(reader, reader.enter()); message.body = 'snapshotOffer'; }
    else if (field === 10) { message.snapshotPull = readSnapshotPull(reader, reader.enter()); message.body = 'snapshotPull'; }
    else if (field === 11) { message.snapshotChunk = readSnapshotChunk(reader, reader.enter()); message.body = 'snapshotChunk'; }
    else if (field === 12) { message.scrub = readScrub(reader, reader.enter()); message.body = 'scrub'; }
    else if (field === 13) { message.probe = readProbe(reader, reader.enter()); message.body = 'probe'; }
    else if (field === 14) { message.probeReply = readProbeReply(reader, reader.enter()); message.body = 'probeReply'; }
    else if (field === 15) { message.copyOrder = readCopyOrder(reader, reader.enter()); message.body = 'copyOrder'; }
    else if (field === 16) { message.copyReply = readCopyReply(reader, reader.enter()); message.body = 'copyReply'; }
    else if (field === 17) { message.counterOrder = readCounterOrder(reader, reader.enter()); message.body = 'counterOrder'; }
    else if (field === 18) { message.counterReply = readCounterReply(reader, reader.enter()); message.body = 'counterReply'; }
    else if (field === 19) { message.transactionRequest = readTransactionRequest(reader, reader.enter()); message.body = 'transactionRequest'; }
    else if (field === 20) { message.transactionReply = readTransactionReply(reader, reader.enter()); message.body = 'transactionReply'; }
    else if (field === 21) { message.clockProbe = readClockProbe(reader, reader.enter()); message.body = 'clockProbe'; }
    else if (field === 22) { message.clockReply = readClockProbe(reader, reader.enter()); message.body = 'clockReply'; }
    else if (field === 23) { message.ping = readPing(reader, reader.enter()); message.body = 'ping'; }
    else if (field === 24) { message.pong = readPing(reader, reader.enter()); message.body = 'pong'; }
    else reader.skip();
  reader.leave(outer);
  return message;
}

function writeReceiptItem(writer: ProtoWriter, message: wire.ReceiptItem): void {
  writer.bool(1, message.conditionFailed);
  writer.uint(2, message.version);
  writer.sint(3, message.counter);
}
function readReceiptItem(reader: ProtoReader, outer: number): wire.ReceiptItem {
  const message: Writable<wire.ReceiptItem> = { conditionFailed: false, version: 0, counter: 0 };
  for (let field = reader.next(); field !== 0; field = reader.next())
    if (field === 1) message.conditionFailed = reader.bool();
    else if (field === 2) message.version = reader.uint();
    else if (field === 3) message.counter = reader.sint();
    else reader.skip();
  reader.leave(outer);
  return message;
}

function writeSalts(writer: ProtoWriter, message: wire.Salts): void {
  writer.packed(1, message.partitions);
  if (message.set) writer.uint(2, message.set);
  if (message.delta) writer.sint(3, message.delta);
  if (message.index) writer.uint(4, message.index);
}
function readSalts(reader: ProtoReader, outer: number): wire.Salts {
  const message: Writable<wire.Salts> = { partitions: [], set: 0, delta: 0, index: 0 };
  for (let field = reader.next(); field !== 0; field = reader.next())
    if (field === 1) reader.uints(message.partitions, SALT_COPIES_MAX);
    else if (field === 2) message.set = reader.uint();
    else if (field === 3) message.delta = reader.sint();
    else if (field === 4) message.index = reader.uint();
    else reader.skip();
  reader.leave(outer);
  return message;
}

function writeTransactionReceipt(writer: ProtoWriter, message: wire.TransactionReceipt, bytesMax: number): void {
  writer.text(1, message.id);
  for (const item of message.positions) { const max = 24, mark = writer.begin(2, max); writeLogPosition(writer, item); writer.end(mark); }
  if (message.conflict) { const max = bytesMax, mark = writer.begin(3, max); writeTransactionConflict(writer, message.conflict); writer.end(mark); }
}
function readTransactionReceipt(reader: ProtoReader, outer: number): wire.TransactionReceipt {
  const message: Writable<wire.TransactionReceipt> = { id: '', positions: [], conflict: null };
  for (let field = reader.next(); field !== 0; field = reader.next())
    if (field === 1) message.id = reader.text();
    else if (field === 2) message.positions.push(readLogPosition(reader, reader.enter()));
    else if (field === 3) message.conflict = readTransactionConflict(reader, reader.enter());
    else reader.skip();
  reader.leave(outer);
  return message;
}
const Ack = ['ACK_QUORUM', 'ACK_LEADER', 'ACK_ALL', 'ACK_DEFAULT'] as const;

function writeCondition(writer: ProtoWriter, message: wire.Condition): void {
  writer.uint(1, ConditionKind.indexOf(message.kind));
  writer.uint(2, message.version);
}
function readCondition(reader: ProtoReader, outer: number): wire.Condition {
  const message: Writable<wire.Condition> = { kind: 'CONDITION_NONE', version: 0 };
  for (let field = reader.next(); field !== 0; field = reader.next())
    if (field === 1) message.kind = reader.named(ConditionKind, 'condition');
    else if (field === 2) message.version = reader.uint();
    else reader.skip();
  reader.leave(outer);
  return message;
}

function writeGetOperation(writer: ProtoWriter, message: wire.GetOperation): void {
  writer.uint(1, ReadLevel.indexOf(message.level));
  writer.uint(2, message.sessionIndex);
  for (const item of message.early) { const max = 24, mark = writer.begin(3, max); writeSessionMark(writer, item); writer.end(mark); }
  writer.uint(4, message.maxStalenessMs);
}
function readGetOperation(reader: ProtoReader, outer: number): wire.GetOperation {
  const message: Writable<wire.GetOperation> = { level: 'READ_LINEARIZABLE', sessionIndex: 0, early: [], maxStalenessMs: 0 };
  for (let field = reader.next(); field !== 0; field = reader.next())
    if (field === 1) message.level = reader.named(ReadLevel, 'read level');
    else if (field === 2) message.sessionIndex = reader.uint();
    else if (field === 3) { if (message.early.length === SESSION_MARKS_MAX) throw tooMany(SESSION_MARKS_MAX); message.early.push(readSessionMark(reader, reader.enter())); }
    else if (field === 4) message.maxStalenessMs = reader.uint();
    else reader.skip();
  reader.leave(outer);
  return message;
}

function writePutOperation(writer: ProtoWriter, message: wire.PutOperation): void {
  writer.bytes(1, message.value);
  writer.uint(2, message.codec);
  writer.uint(3, message.ttlMs);
  if (message.keepTtl) writer.bool(4, message.keepTtl);
}
function readPutOperation(reader: ProtoReader, outer: number): wire.PutOperation {
  const message: Writable<wire.PutOperation> = { value: EMPTY_BYTES, codec: 0, ttlMs: 0, keepTtl: false };
  for (let field = reader.next(); field !== 0; field = reader.next())
    if (field === 1) message.value = reader.bytes();
    else if (field === 2) message.codec = reader.uint();
    else if (field === 3) message.ttlMs = reader.uint();
    else if (field === 4) message.keepTtl = reader.bool();
    else reader.skip();
  reader.leave(outer);
  return message;
}

function readDeleteOperation(reader: ProtoReader, outer: number): wire.DeleteOperation {
  const message: Writable<wire.DeleteOperation> = {  };
  for (let field = reader.next(); field !== 0; field = reader.next())
    reader.skip();
  reader.leave(outer);
  return message;
}

function writeIncrementOperation(writer: ProtoWriter, message: wire.IncrementOperation): void {
  writer.sint(1, message.delta);
  writer.uint(2, message.ttlMs);
  if (message.unread) writer.bool(3, message.unread);
}
function readIncrementOperation(reader: ProtoReader, outer: number): wire.IncrementOperation {
  const message: Writable<wire.IncrementOperation> = { delta: 0, ttlMs: 0, unread: false };
  for (let field = reader.next(); field !== 0; field = reader.next())
    if (field === 1) message.delta = reader.sint();
    else if (field === 2) message.ttlMs = reader.uint();
    else if (field === 3) message.unread = reader.bool();
    else reader.skip();
  reader.leave(outer);
  return message;
}

function writeScanOperation(writer: ProtoWriter, message: wire.ScanOperation, bytesMax: number): void {
  writer.uint(1, message.partition);
  writer.bytes(2, message.cursor);
  writer.uint(3, message.bytesMax);
  writer.bool(4, message.allKeyspaces);
  if (message.from) writer.bytes(5, message.from);
  if (message.to) writer.bytes(6, message.to);
  if (message.reverse) writer.bool(7, message.reverse);
  if (message.rowsMax) writer.uint(8, message.rowsMax);
  if (message.content) writer.uint(9, ScanContent.indexOf(message.content));
  if (message.view) writer.text(10, message.view);
  if (message.viewUse) writer.uint(11, ViewUse.indexOf(message.viewUse));
  if (message.packed) writer.bool(12, message.packed);
  if (message.keyspacesOnly) writer.bool(13, message.keyspacesOnly);
  if (message.readable) { const max = bytesMax, mark = writer.begin(14, max); writeKeyspaceFilter(writer, message.readable); writer.end(mark); }
  if (message.backup) writer.bool(15, message.backup);
  if (message.valuesAfter) writer.uint(16, message.valuesAfter);
  if (message.records) writer.bool(17, message.records);
}
function readScanOperation(reader: ProtoReader, outer: number): wire.ScanOperation {
  const message: Writable<wire.ScanOperation> = { partition: 0, cursor: EMPTY_BYTES, bytesMax: 0, allKeyspaces: false, from: EMPTY_BYTES, to: EMPTY_BYTES, reverse: false, rowsMax: 0, content: 'SCAN_ROWS', view: '', viewUse: 'VIEW_NONE', packed: false, keyspacesOnly: false, readable: null, backup: false, valuesAfter: 0, records: false };
  for (let field = reader.next(); field !== 0; field = reader.next())
    if (field === 1) message.partition = reader.uint();
    else if (field === 2) message.cursor = reader.bytes();
    else if (field === 3) message.bytesMax = reader.uint();
    else if (field === 4) message.allKeyspaces = reader.bool();
    else if (field === 5) message.from = reader.bytes();
    else if (field === 6) message.to = reader.bytes();
    else if (field === 7) message.reverse = reader.bool();
    else if (field === 8) message.rowsMax = reader.uint();
    else if (field === 9) message.content = reader.named(ScanContent, 'kind of scan');
    else if (field === 10) message.view = reader.text();
    else if (field === 11) message.viewUse = reader.named(ViewUse, 'kind of scan');
    else if (field === 12) message.packed = reader.bool();
    else if (field === 13) message.keyspacesOnly = reader.bool();
    else if (field === 14) message.readable = readKeyspaceFilter(reader, reader.enter());
    else if (field === 15) message.backup = reader.bool();
    else if (field === 16) message.valuesAfter = reader.uint();
    else if (field === 17) message.records = reader.bool();
    else reader.skip();
  reader.leave(outer);
  return message;
}

function writeTouchOperation(writer: ProtoWriter, message: wire.TouchOperation): void {
  writer.uint(1, message.ttlMs);
}
function readTouchOperation(reader: ProtoReader, outer: number): wire.TouchOperation {
  const message: Writable<wire.TouchOperation> = { ttlMs: 0 };
  for (let field = reader.next(); field !== 0; field = reader.next())
    if (field === 1) message.ttlMs = reader.uint();
    else reader.skip();
  reader.leave(outer);
  return message;
}

function writeBatchOperation(writer: ProtoWriter, message: wire.BatchOperation): void {
  for (const item of message.items) { const max = item.key.length + (item.put?.value.length ?? 0) + 96, mark = writer.begin(1, max); writeBatchItem(writer, item); writer.end(mark); }
  if (message.run) writer.bool(2, message.run);
  if (message.probe) writer.bool(3, message.probe);
}
function readBatchOperation(reader: ProtoReader, outer: number): wire.BatchOperation {
  const message: Writable<wire.BatchOperation> = { items: [], run: false, probe: false };
  for (let field = reader.next(); field !== 0; field = reader.next())
    if (field === 1) { reader.count(1); message.items.push(readBatchItem(reader, reader.enter())); }
    else if (field === 2) message.run = reader.bool();
    else if (field === 3) message.probe = reader.bool();
    else reader.skip();
  reader.leave(outer);
  return message;
}

function writeSaltOperation(writer: ProtoWriter, message: wire.SaltOperation): void {
  writer.uint(1, message.copies);
  if (message.counter) writer.bool(2, message.counter);
  if (message.delta) writer.sint(3, message.delta);
}
function readSaltOperation(reader: ProtoReader, outer: number): wire.SaltOperation {
  const message: Writable<wire.SaltOperation> = { copies: 0, counter: false, delta: 0 };
  for (let field = reader.next(); field !== 0; field = reader.next())
    if (field === 1) message.copies = reader.uint();
    else if (field === 2) message.counter = reader.bool();
    else if (field === 3) message.delta = reader.sint();
    else reader.skip();
  reader.leave(outer);
  return message;
}

function writeWatchOperation(writer: ProtoWriter, message: wire.WatchOperation, bytesMax: number): void {
  writer.uint(1, message.partition);
  writer.uint(2, message.after);
  writer.bool(3, message.now);
  writer.bytes(4, message.from);
  writer.bytes(5, message.to);
  writer.bool(6, message.allKeyspaces);
  writer.bool(7, message.keysOnly);
  writer.uint(8, message.bytesMax);
  writer.uint(9, message.waitMs);
  if (message.archive) writer.bool(10, message.archive);
  if (message.archiveTarget) writer.text(11, message.archiveTarget);
  if (message.archivedIndex) writer.uint(12, message.archivedIndex);
  if (message.oneEntry) writer.bool(13, message.oneEntry);
  if (message.records) writer.bool(14, message.records);
  if (message.recordsExpiredAt) writer.uint(15, message.recordsExpiredAt);
  if (message.subscription) { const max = bytesMax, mark = writer.begin(16, max); writeWatchSubscription(writer, message.subscription, max); writer.end(mark); }
  if (message.adds) writer.bool(17, message.adds);
}
function readWatchOperation(reader: ProtoReader, outer: number): wire.WatchOperation {
  const message: Writable<wire.WatchOperation> = { partition: 0, after: 0, now: false, from: EMPTY_BYTES, to: EMPTY_BYTES, allKeyspaces: false, keysOnly: false, bytesMax: 0, waitMs: 0, archive: false, archiveTarget: '', archivedIndex: 0, oneEntry: false, records: false, recordsExpiredAt: 0, subscription: null, adds: false };
  for (let field = reader.next(); field !== 0; field = reader.next())
    if (field === 1) message.partition = reader.uint();
    else if (field === 2) message.after = reader.uint();
    else if (field === 3) message.now = reader.bool();
    else if (field === 4) message.from = reader.bytes();
    else if (field === 5) message.to = reader.bytes();
    else if (field === 6) message.allKeyspaces = reader.bool();
    else if (field === 7) message.keysOnly = reader.bool();
    else if (field === 8) message.bytesMax = reader.uint();
    else if (field === 9) message.waitMs = reader.uint();
    else if (field === 10) message.archive = reader.bool();
    else if (field === 11) message.archiveTarget = reader.text();
    else if (field === 12) message.archivedIndex = reader.uint();
    else if (field === 13) message.oneEntry = reader.bool();
    else if (field === 14) message.records = reader.bool();
    else if (field === 15) message.recordsExpiredAt = reader.uint();
    else if (field === 16) message.subscription = readWatchSubscription(reader, reader.enter());
    else if (field === 17) message.adds = reader.bool();
    else reader.skip();
  reader.leave(outer);
  return message;
}

function writeGetsOperation(writer: ProtoWriter, message: wire.GetsOperation): void {
  for (const item of message.keys) writer.element(1, item);
  if (message.get) { const max = 48 + 32 * message.get.early.length, mark = writer.begin(2, max); writeGetOperation(writer, message.get); writer.end(mark); }
}
function readGetsOperation(reader: ProtoReader, outer: number): wire.GetsOperation {
  const message: Writable<wire.GetsOperation> = { keys: [], get: null };
  for (let field = reader.next(); field !== 0; field = reader.next())
    if (field === 1) { reader.count(1); message.keys.push(reader.bytes()); }
    else if (field === 2) message.get = readGetOperation(reader, reader.enter());
    else reader.skip();
  reader.leave(outer);
  return message;
}

function writeTransactOperation(writer: ProtoWriter, message: wire.TransactOperation): void {
  for (const item of message.items) { const max = item.keyspace.length * 3 + item.key.length + (item.put?.value.length ?? 0) + 104, mark = writer.begin(1, max); writeTransactionItem(writer, item); writer.end(mark); }
  for (const item of message.reads) { const max = item.keyspace.length * 3 + item.key.length + (item.to?.length ?? 0) + 64, mark = writer.begin(2, max); writeTransactionRead(writer, item); writer.end(mark); }
  writer.text(3, message.reservation);
  if (message.link) { const max = 12, mark = writer.begin(4, max); writeLinkStep(writer, message.link); writer.end(mark); }
}
function readTransactOperation(reader: ProtoReader, outer: number): wire.TransactOperation {
  const message: Writable<wire.TransactOperation> = { items: [], reads: [], reservation: '', link: null };
  for (let field = reader.next(); field !== 0; field = reader.next())
    if (field === 1) { reader.count(1); message.items.push(readTransactionItem(reader, reader.enter())); }
    else if (field === 2) { reader.count(1); message.reads.push(readTransactionRead(reader, reader.enter())); }
    else if (field === 3) message.reservation = reader.text();
    else if (field === 4) message.link = readLinkStep(reader, reader.enter());
    else reader.skip();
  reader.leave(outer);
  return message;
}

function writeValidateOperation(writer: ProtoWriter, message: wire.ValidateOperation): void {
  writer.uint(1, message.partition);
  for (const item of message.reads) { const max = item.keyspace.length * 3 + item.key.length + (item.to?.length ?? 0) + 64, mark = writer.begin(2, max); writeTransactionRead(writer, item); writer.end(mark); }
  writer.text(3, message.reservation);
}
function readValidateOperation(reader: ProtoReader, outer: number): wire.ValidateOperation {
  const message: Writable<wire.ValidateOperation> = { partition: 0, reads: [], reservation: '' };
  for (let field = reader.next(); field !== 0; field = reader.next())
    if (field === 1) message.partition = reader.uint();
    else if (field === 2) { reader.count(1); message.reads.push(readTransactionRead(reader, reader.enter())); }
    else if (field === 3) message.reservation = reader.text();
    else reader.skip();
  reader.leave(outer);
  return message;
}

function writeReserveOperation(writer: ProtoWriter, message: wire.ReserveOperation): void {
  writer.uint(1, message.partition);
  writer.text(2, message.reservation);
  for (const item of message.reads) { const max = item.keyspace.length * 3 + item.key.length + (item.to?.length ?? 0) + 64, mark = writer.begin(3, max); writeTransactionRead(writer, item); writer.end(mark); }
  for (const item of message.writes) { const max = item.keyspace.length * 3 + item.key.length + (item.to?.length ?? 0) + 64, mark = writer.begin(4, max); writeTransactionRead(writer, item); writer.end(mark); }
  writer.uint(5, message.durationMs);
}
function readReserveOperation(reader: ProtoReader, outer: number): wire.ReserveOperation {
  const message: Writable<wire.ReserveOperation> = { partition: 0, reservation: '', reads: [], writes: [], durationMs: 0 };
  for (let field = reader.next(); field !== 0; field = reader.next())
    if (field === 1) message.partition = reader.uint();
    else if (field === 2) message.reservation = reader.text();
    else if (field === 3) { reader.count(1); message.reads.push(readTransactionRead(reader, reader.enter())); }
    else if (field === 4) { reader.count(1); message.writes.push(readTransactionRead(reader, reader.enter())); }
    else if (field === 5) message.durationMs = reader.uint();
    else reader.skip();
  reader.leave(outer);
  return message;
}

function writeSnapshotOperation(writer: ProtoWriter, message: wire.SnapshotOperation, bytesMax: number): void {
  writer.uint(1, SnapshotStep.indexOf(message.step));
  writer.uint(2, message.partition);
  if (message.view) writer.text(3, message.view);
  if (message.holdMs) writer.uint(4, message.holdMs);
  if (message.transaction) writer.text(5, message.transaction);
  if (message.counter) { const max = bytesMax, mark = writer.begin(6, max); writeSnapshotCounter(writer, message.counter); writer.end(mark); }
}
function readSnapshotOperation(reader: ProtoReader, outer: number): wire.SnapshotOperation {
  const message: Writable<wire.SnapshotOperation> = { step: 'SNAPSHOT_LOCATE', partition: 0, view: '', holdMs: 0, transaction: '', counter: null };
  for (let field = reader.next(); field !== 0; field = reader.next())
    if (field === 1) message.step = reader.named(SnapshotStep, 'step of a snapshot');
    else if (field === 2) message.partition = reader.uint();
    else if (field === 3) message.view = reader.text();
    else if (field === 4) message.holdMs = reader.uint();
    else if (field === 5) message.transaction = reader.text();
    else if (field === 6) message.counter = readSnapshotCounter(reader, reader.enter());
    else reader.skip();
  reader.leave(outer);
  return message;
}

function writeValue(writer: ProtoWriter, message: wire.Value): void {
  writer.bool(1, message.found);
  writer.bytes(2, message.value);
  writer.uint(3, message.codec);
  writer.uint(4, message.version);
  writer.uint(5, message.epoch);
  writer.uint(6, message.partition);
  writer.uint(7, message.expiresAt);
  writer.uint(8, message.seenIndex);
  writer.uint(9, message.stalenessMs);
  if (message.salts) { const max = 44 + message.salts.partitions.length * 10, mark = writer.begin(10, max); writeSalts(writer, message.salts); writer.end(mark); }
  if (message.expired) writer.bool(11, message.expired);
}
function readValue(reader: ProtoReader, outer: number): wire.Value {
  const message: Writable<wire.Value> = { found: false, value: EMPTY_BYTES, codec: 0, version: 0, epoch: 0, partition: 0, expiresAt: 0, seenIndex: 0, stalenessMs: 0, salts: null, expired: false };
  for (let field = reader.next(); field !== 0; field = reader.next())
    if (field === 1) message.found = reader.bool();
    else if (field === 2) message.value = reader.bytes();
    else if (field === 3) message.codec = reader.uint();
    else if (field === 4) message.version = reader.uint();
    else if (field === 5) message.epoch = reader.uint();
    else if (field === 6) message.partition = reader.uint();
    else if (field === 7) message.expiresAt = reader.uint();
    else if (field === 8) message.seenIndex = reader.uint();
    else if (field === 9) message.stalenessMs = reader.uint();
    else if (field === 10) message.salts = readSalts(reader, reader.enter());
    else if (field === 11) message.expired = reader.bool();
    else reader.skip();
  reader.leave(outer);
  return message;
}

function writeRows(writer: ProtoWriter, message: wire.Rows): void {
  for (const item of message.rows) { const max = item.keyspace.length * 3 + item.key.length + item.value.length + 64, mark = writer.begin(1, max); writeRow(writer, item); writer.end(mark); }
  writer.bytes(2, message.cursor);
  if (message.index) writer.uint(3, message.index);
  if (message.count) writer.uint(4, message.count);
  if (message.view) writer.text(5, message.view);
  if (message.packed) writer.bytes(6, message.packed);
  if (message.backup) writer.bytes(7, message.backup);
  if (message.hasRecords) writer.bool(8, message.hasRecords);
}
function readRows(reader: ProtoReader, outer: number): wire.Rows {
  const message: Writable<wire.Rows> = { rows: [], cursor: EMPTY_BYTES, index: 0, count: 0, view: '', packed: EMPTY_BYTES, backup: EMPTY_BYTES, hasRecords: false };
  for (let field = reader.next(); field !== 0; field = reader.next())
    if (field === 1) message.rows.push(readRow(reader, reader.enter(), message.rows.at(-1)));
    else if (field === 2) message.cursor = reader.bytes();
    else if (field === 3) message.index = reader.uint();
    else if (field === 4) message.count = reader.uint();
    else if (field === 5) message.view = reader.text();
    else if (field === 6) message.packed = reader.bytes();
    else if (field === 7) message.backup = reader.bytes();
    else if (field === 8) message.hasRecords = reader.bool();
    else reader.skip();
  reader.leave(outer);
  return message;
}

function writeChanges(writer: ProtoWriter, message: wire.Changes, bytesMax: number): void {
  for (const item of message.changes) { const max = item.keyspace.length * 3 + item.key.length + item.value.length + (item.transaction?.length ?? 0) * 3 + 168, mark = writer.begin(1, max); writeChange(writer, item); writer.end(mark); }
  writer.uint(2, message.index);
  if (message.more) writer.bool(3, message.more);
  if (message.archive) writer.bytes(4, message.archive);
  if (message.time) writer.uint(5, message.time);
  if (message.clock) { const max = 24, mark = writer.begin(6, max); writeLeaderClock(writer, message.clock); writer.end(mark); }
  if (message.stamp) { const max = 96, mark = writer.begin(7, max); writeLogStamp(writer, message.stamp); writer.end(mark); }
  if (message.news) { const max = bytesMax, mark = writer.begin(10, max); writeWatchNews(writer, message.news); writer.end(mark); }
}
function readChanges(reader: ProtoReader, outer: number): wire.Changes {
  const message: Writable<wire.Changes> = { changes: [], index: 0, more: false, archive: EMPTY_BYTES, time: 0, clock: null, stamp: null, news: null };
  for (let field = reader.next(); field !== 0; field = reader.next())
    if (field === 1) message.changes.push(readChange(reader, reader.enter(), message.changes.at(-1)));
    else if (field === 2) message.index = reader.uint();
    else if (field === 3) message.more = reader.bool();
    else if (field === 4) message.archive = reader.bytes();
    else if (field === 5) message.time = reader.uint();
    else if (field === 6) message.clock = readLeaderClock(reader, reader.enter());
    else if (field === 7) message.stamp = readLogStamp(reader, reader.enter());
    else if (field === 10) message.news = readWatchNews(reader, reader.enter());
    else reader.skip();
  reader.leave(outer);
  return message;
}

function writeValues(writer: ProtoWriter, message: wire.Values): void {
  for (const item of message.values) { const max = item.value.length + 200, mark = writer.begin(1, max); writeValue(writer, item); writer.end(mark); }
}
function readValues(reader: ProtoReader, outer: number): wire.Values {
  const message: Writable<wire.Values> = { values: [] };
  for (let field = reader.next(); field !== 0; field = reader.next())
    if (field === 1) message.values.push(readValue(reader, reader.enter()));
    else reader.skip();
  reader.leave(outer);
  return message;
}

function writeSnapshotReply(writer: ProtoWriter, message: wire.SnapshotReply, bytesMax: number): void {
  writer.text(1, message.view);
  for (const item of message.partitions) { const max = bytesMax, mark = writer.begin(2, max); writeSnapshotPartition(writer, item, max); writer.end(mark); }
}
function readSnapshotReply(reader: ProtoReader, outer: number): wire.SnapshotReply {
  const message: Writable<wire.SnapshotReply> = { view: '', partitions: [] };
  for (let field = reader.next(); field !== 0; field = reader.next())
    if (field === 1) message.view = reader.text();
    else if (field === 2) message.partitions.push(readSnapshotPartition(reader, reader.enter()));
    else reader.skip();
  reader.leave(outer);
  return message;
}

function writeTiming(writer: ProtoWriter, message: wire.Timing): void {
  writer.uint(1, message.routeUs);
  writer.uint(2, message.networkUs);
  writer.uint(3, message.stallUs);
  writer.uint(4, message.queueUs);
  writer.uint(5, message.fsyncUs);
  writer.uint(6, message.replicationUs);
  writer.uint(7, message.applyUs);
  writer.uint(8, message.readUs);
  for (const item of message.causes) writer.textElement(9, item);
  writer.text(10, message.stalledProcess);
  writer.text(11, message.follower);
  if (message.isNodeUntimed) writer.bool(12, message.isNodeUntimed);
}
function readTiming(reader: ProtoReader, outer: number): wire.Timing {
  const message: Writable<wire.Timing> = { routeUs: 0, networkUs: 0, stallUs: 0, queueUs: 0, fsyncUs: 0, replicationUs: 0, applyUs: 0, readUs: 0, causes: [], stalledProcess: '', follower: '', isNodeUntimed: false };
  for (let field = reader.next(); field !== 0; field = reader.next())
    if (field === 1) message.routeUs = reader.uint();
    else if (field === 2) message.networkUs = reader.uint();
    else if (field === 3) message.stallUs = reader.uint();
    else if (field === 4) message.queueUs = reader.uint();
    else if (field === 5) message.fsyncUs = reader.uint();
    else if (field === 6) message.replicationUs = reader.uint();
    else if (field === 7) message.applyUs = reader.uint();
    else if (field === 8) message.readUs = reader.uint();
    else if (field === 9) (message.causes as unknown[]).push(reader.text());
    else if (field === 10) message.stalledProcess = reader.text();
    else if (field === 11) message.follower = reader.text();
    else if (field === 12) message.isNodeUntimed = reader.bool();
    else reader.skip();
  reader.leave(outer);
  return message;
}

function writeAppend(writer: ProtoWriter, message: wire.Append, bytesMax: number): void {
  writer.uint(1, message.configuration);
  writer.uint(2, message.prevIndex);
  writer.uint(3, message.prevEpoch);
  writer.uint(5, message.commitIndex);
  for (const item of message.voters) { const max = (item.id.length + item.node.length) * 3 + 16, mark = writer.begin(6, max); writeReplica(writer, item); writer.end(mark); }
  writer.uint(7, message.sentAt);
  for (const item of message.previousVoters) { const max = (item.id.length + item.node.length) * 3 + 16, mark = writer.begin(8, max); writeReplica(writer, item); writer.end(mark); }
  writer.uint(9, message.echo);
  writer.uint(10, message.echoBoot);
  for (const item of message.traces ?? []) { const max = bytesMax, mark = writer.begin(11, max); writeEntryTrace(writer, item); writer.end(mark); }
  if (message.archivedIndex) writer.uint(12, message.archivedIndex);
  if (message.reserveIndex) writer.uint(13, message.reserveIndex);
  if (message.packedEntries) writer.bytes(14, message.packedEntries);
}
function readAppend(reader: ProtoReader, outer: number): wire.Append {
  const message: Writable<wire.Append> = { configuration: 0, prevIndex: 0, prevEpoch: 0, commitIndex: 0, voters: [], sentAt: 0, previousVoters: [], echo: 0, echoBoot: 0, traces: [], archivedIndex: 0, reserveIndex: 0, packedEntries: EMPTY_BYTES };
  for (let field = reader.next(); field !== 0; field = reader.next())
    if (field === 1) message.configuration = reader.uint();
    else if (field === 2) message.prevIndex = reader.uint();
    else if (field === 3) message.prevEpoch = reader.uint();
    else if (field === 5) message.commitIndex = reader.uint();
    else if (field === 6) (message.voters as unknown[]).push(readReplica(reader, reader.enter()));
    else if (field === 7) message.sentAt = reader.uint();
    else if (field === 8) (message.previousVoters as unknown[]).push(readReplica(reader, reader.enter()));
    else if (field === 9) message.echo = reader.uint();
    else if (field === 10) message.echoBoot = reader.uint();
    else if (field === 11) (message.traces as unknown[]).push(readEntryTrace(reader, reader.enter()));
    else if (field === 12) message.archivedIndex = reader.uint();
    else if (field === 13) message.reserveIndex = reader.uint();
    else if (field === 14) message.packedEntries = reader.bytes();
    else reader.skip();
  reader.leave(outer);
  return message;
}

function writeAppendReply(writer: ProtoWriter, message: wire.AppendReply): void {
  writer.bool(1, message.success);
  writer.uint(2, message.matchIndex);
  writer.uint(3, message.promiseEpoch);
  writer.uint(4, message.hintIndex);
  writer.uint(5, message.sentAt);
  writer.uint(6, message.appliedIndex);
  writer.bool(7, message.diskFull);
  writer.uint(8, message.clock);
  writer.uint(9, message.boot);
  if (message.readsStale) writer.bool(10, message.readsStale);
  if (message.diskState) writer.uint(11, DiskState.indexOf(message.diskState));
}
function readAppendReply(reader: ProtoReader, outer: number): wire.AppendReply {
  const message: Writable<wire.AppendReply> = { success: false, matchIndex: 0, promiseEpoch: 0, hintIndex: 0, sentAt: 0, appliedIndex: 0, diskFull: false, clock: 0, boot: 0, readsStale: false, diskState: 'DISK_UNREPORTED' };
  for (let field = reader.next(); field !== 0; field = reader.next())
    if (field === 1) message.success = reader.bool();
    else if (field === 2) message.matchIndex = reader.uint();
    else if (field === 3) message.promiseEpoch = reader.uint();
    else if (field === 4) message.hintIndex = reader.uint();
    else if (field === 5) message.sentAt = reader.uint();
    else if (field === 6) message.appliedIndex = reader.uint();
    else if (field === 7) message.diskFull = reader.bool();
    else if (field === 8) message.clock = reader.uint();
    else if (field === 9) message.boot = reader.uint();
    else if (field === 10) message.readsStale = reader.bool();
    else if (field === 11) message.diskState = reader.named(DiskState, 'DiskState');
    else reader.skip();
  reader.leave(outer);
  return message;
}

function writeConfirm(writer: ProtoWriter, message: wire.Confirm): void {
  writer.uint(1, message.round);
  writer.uint(2, message.commitIndex);
}
function readConfirm(reader: ProtoReader, outer: number): wire.Confirm {
  const message: Writable<wire.Confirm> = { round: 0, commitIndex: 0 };
  for (let field = reader.next(); field !== 0; field = reader.next())
    if (field === 1) message.round = reader.uint();
    else if (field === 2) message.commitIndex = reader.uint();
    else reader.skip();
  reader.leave(outer);
  return message;
}

function writeConfirmReply(writer: ProtoWriter, message: wire.ConfirmReply): void {
  writer.uint(1, message.round);
  writer.bool(2, message.granted);
  writer.uint(3, message.promiseEpoch);
}
function readConfirmReply(reader: ProtoReader, outer: number): wire.ConfirmReply {
  const message: Writable<wire.ConfirmReply> = { round: 0, granted: false, promiseEpoch: 0 };
  for (let field = reader.next(); field !== 0; field = reader.next())
    if (field === 1) message.round = reader.uint();
    else if (field === 2) message.granted = reader.bool();
    else if (field === 3) message.promiseEpoch = reader.uint();
    else reader.skip();
  reader.leave(outer);
  return message;
}

function writeSnapshotOffer(writer: ProtoWriter, message: wire.SnapshotOffer): void {
  writer.text(1, message.snapshot);
  writer.uint(2, message.index);
  writer.uint(3, message.indexEpoch);
  writer.uint(4, message.configuration);
  if (message.bytes) writer.uint(5, message.bytes);
  if (message.isUrgent) writer.bool(6, message.isUrgent);
}
function readSnapshotOffer(reader: ProtoReader, outer: number): wire.SnapshotOffer {
  const message: Writable<wire.SnapshotOffer> = { snapshot: '', index: 0, indexEpoch: 0, configuration: 0, bytes: 0, isUrgent: false };
  for (let field = reader.next(); field !== 0; field = reader.next())
    if (field === 1) message.snapshot = reader.text();
    else if (field === 2) message.index = reader.uint();
    else if (field === 3) message.indexEpoch = reader.uint();
    else if (field === 4) message.configuration = reader.uint();
    else if (field === 5) message.bytes = reader.uint();
    else if (field === 6) message.isUrgent = reader.bool();
    else reader.skip();
  reader.leave(outer);
  return message;
}

function writeSnapshotPull(writer: ProtoWriter, message: wire.SnapshotPull): void {
  writer.text(1, message.snapshot);
  writer.bytes(2, message.cursor);
  if (message.waitMs) writer.uint(3, message.waitMs);
}
function readSnapshotPull(reader: ProtoReader, outer: number): wire.SnapshotPull {
  const message: Writable<wire.SnapshotPull> = { snapshot: '', cursor: EMPTY_BYTES, waitMs: 0 };
  for (let field = reader.next(); field !== 0; field = reader.next())
    if (field === 1) message.snapshot = reader.text();
    else if (field === 2) message.cursor = reader.bytes();
    else if (field === 3) message.waitMs = reader.uint();
    else reader.skip();
  reader.leave(outer);
  return message;
}

function writeSnapshotChunk(writer: ProtoWriter, message: wire.SnapshotChunk): void {
  writer.text(1, message.snapshot);
  writer.bytes(2, message.cursor);
  for (const item of message.keys) writer.element(3, item);
  for (const item of message.values) writer.element(4, item);
  writer.bytes(5, message.next);
  writer.bool(6, message.done);
  writer.fixed32(7, message.checksum);
  writer.bool(8, message.gone);
}
function readSnapshotChunk(reader: ProtoReader, outer: number): wire.SnapshotChunk {
  const message: Writable<wire.SnapshotChunk> = { snapshot: '', cursor: EMPTY_BYTES, keys: [], values: [], next: EMPTY_BYTES, done: false, checksum: 0, gone: false };
  for (let field = reader.next(); field !== 0; field = reader.next())
    if (field === 1) message.snapshot = reader.text();
    else if (field === 2) message.cursor = reader.bytes();
    else if (field === 3) message.keys.push(reader.bytes());
    else if (field === 4) message.values.push(reader.bytes());
    else if (field === 5) message.next = reader.bytes();
    else if (field === 6) message.done = reader.bool();
    else if (field === 7) message.checksum = reader.fixed32();
    else if (field === 8) message.gone = reader.bool();
    else reader.skip();
  reader.leave(outer);
  return message;
}

function writeScrub(writer: ProtoWriter, message: wire.Scrub): void {
  writer.uint(1, message.index);
  writer.text(2, message.hash);
  writer.bool(3, message.damaged);
  writer.uint(4, message.underWay);
  writer.uint(5, message.rows);
  writer.uint(6, message.bytes);
}
function readScrub(reader: ProtoReader, outer: number): wire.Scrub {
  const message: Writable<wire.Scrub> = { index: 0, hash: '', damaged: false, underWay: 0, rows: 0, bytes: 0 };
  for (let field = reader.next(); field !== 0; field = reader.next())
    if (field === 1) message.index = reader.uint();
    else if (field === 2) message.hash = reader.text();
    else if (field === 3) message.damaged = reader.bool();
    else if (field === 4) message.underWay = reader.uint();
    else if (field === 5) message.rows = reader.uint();
    else if (field === 6) message.bytes = reader.uint();
    else reader.skip();
  reader.leave(outer);
  return message;
}

function writeProbe(writer: ProtoWriter, message: wire.Probe): void {
  writer.uint(1, message.round);
  writer.uint(2, message.configuration);
  for (const item of message.voters) writer.textElement(3, item);
  for (const item of message.keys) writer.element(4, item);
  if (message.decidedIndex) writer.uint(5, message.decidedIndex);
}
function readProbe(reader: ProtoReader, outer: number): wire.Probe {
  const message: Writable<wire.Probe> = { round: 0, configuration: 0, voters: [], keys: [], decidedIndex: 0 };
  for (let field = reader.next(); field !== 0; field = reader.next())
    if (field === 1) message.round = reader.uint();
    else if (field === 2) message.configuration = reader.uint();
    else if (field === 3) (message.voters as unknown[]).push(reader.text());
    else if (field === 4) message.keys.push(reader.bytes());
    else if (field === 5) message.decidedIndex = reader.uint();
    else reader.skip();
  reader.leave(outer);
  return message;
}

function writeProbeReply(writer: ProtoWriter, message: wire.ProbeReply): void {
  writer.uint(1, message.round);
  writer.bool(2, message.granted);
  writer.packed(3, message.newest);
  writer.uint(4, message.commitIndex);
  writer.uint(5, message.commitEpoch);
}
function readProbeReply(reader: ProtoReader, outer: number): wire.ProbeReply {
  const message: Writable<wire.ProbeReply> = { round: 0, granted: false, newest: [], commitIndex: 0, commitEpoch: 0 };
  for (let field = reader.next(); field !== 0; field = reader.next())
    if (field === 1) message.round = reader.uint();
    else if (field === 2) message.granted = reader.bool();
    else if (field === 3) reader.uints(message.newest, PROBE_KEYS_MAX);
    else if (field === 4) message.commitIndex = reader.uint();
    else if (field === 5) message.commitEpoch = reader.uint();
    else reader.skip();
  reader.leave(outer);
  return message;
}

function writeCopyOrder(writer: ProtoWriter, message: wire.CopyOrder): void {
  writer.uint(1, CopyOrderKind.indexOf(message.kind));
  writer.uint(2, message.home);
  writer.uint(3, message.number);
  writer.bytes(4, message.key);
  writer.bool(5, message.confirm);
  writer.text(6, message.token);
  if (message.value) { const max = message.value.value.length + 200, mark = writer.begin(7, max); writeValue(writer, message.value); writer.end(mark); }
}
function readCopyOrder(reader: ProtoReader, outer: number): wire.CopyOrder {
  const message: Writable<wire.CopyOrder> = { kind: 'COPY_DROP', home: 0, number: 0, key: EMPTY_BYTES, confirm: false, token: '', value: null };
  for (let field = reader.next(); field !== 0; field = reader.next())
    if (field === 1) message.kind = reader.named(CopyOrderKind, 'order of a copy');
    else if (field === 2) message.home = reader.uint();
    else if (field === 3) message.number = reader.uint();
    else if (field === 4) message.key = reader.bytes();
    else if (field === 5) message.confirm = reader.bool();
    else if (field === 6) message.token = reader.text();
    else if (field === 7) message.value = readValue(reader, reader.enter());
    else reader.skip();
  reader.leave(outer);
  return message;
}

function writeCopyReply(writer: ProtoWriter, message: wire.CopyReply): void {
  writer.uint(1, message.number);
  writer.uint(2, message.homeEpoch);
  writer.text(3, message.token);
  writer.bool(4, message.held);
  writer.uint(5, message.reads);
}
function readCopyReply(reader: ProtoReader, outer: number): wire.CopyReply {
  const message: Writable<wire.CopyReply> = { number: 0, homeEpoch: 0, token: '', held: false, reads: 0 };
  for (let field = reader.next(); field !== 0; field = reader.next())
    if (field === 1) message.number = reader.uint();
    else if (field === 2) message.homeEpoch = reader.uint();
    else if (field === 3) message.token = reader.text();
    else if (field === 4) message.held = reader.bool();
    else if (field === 5) message.reads = reader.uint();
    else reader.skip();
  reader.leave(outer);
  return message;
}

function writeCounterOrder(writer: ProtoWriter, message: wire.CounterOrder): void {
  writer.uint(1, CounterOrderKind.indexOf(message.kind));
  writer.uint(2, message.home);
  writer.uint(3, message.number);
  writer.bytes(4, message.key);
  writer.uint(5, message.set);
  writer.sint(6, message.delta);
}
function readCounterOrder(reader: ProtoReader, outer: number): wire.CounterOrder {
  const message: Writable<wire.CounterOrder> = { kind: 'COUNTER_LOOK', home: 0, number: 0, key: EMPTY_BYTES, set: 0, delta: 0 };
  for (let field = reader.next(); field !== 0; field = reader.next())
    if (field === 1) message.kind = reader.named(CounterOrderKind, 'order of a sub-counter');
    else if (field === 2) message.home = reader.uint();
    else if (field === 3) message.number = reader.uint();
    else if (field === 4) message.key = reader.bytes();
    else if (field === 5) message.set = reader.uint();
    else if (field === 6) message.delta = reader.sint();
    else reader.skip();
  reader.leave(outer);
  return message;
}

function writeCounterReply(writer: ProtoWriter, message: wire.CounterReply): void {
  writer.uint(1, message.number);
  writer.uint(2, message.homeEpoch);
  writer.bool(3, message.closed);
  writer.sint(4, message.value);
}
function readCounterReply(reader: ProtoReader, outer: number): wire.CounterReply {
  const message: Writable<wire.CounterReply> = { number: 0, homeEpoch: 0, closed: false, value: 0 };
  for (let field = reader.next(); field !== 0; field = reader.next())
    if (field === 1) message.number = reader.uint();
    else if (field === 2) message.homeEpoch = reader.uint();
    else if (field === 3) message.closed = reader.bool();
    else if (field === 4) message.value = reader.sint();
    else reader.skip();
  reader.leave(outer);
  return message;
}

function writeTransactionRequest(writer: ProtoWriter, message: wire.TransactionRequest, bytesMax: number): void {
  writer.uint(1, TransactionStep.indexOf(message.step));
  writer.uint(2, message.sender);
  writer.uint(3, message.number);
  writer.text(4, message.id);
  if (message.part) { const max = bytesMax, mark = writer.begin(5, max); writeTransactOperation(writer, message.part); writer.end(mark); }
  writer.packed(6, message.written);
  if (message.mayWait) writer.bool(7, message.mayWait);
  if (message.vote) writer.uint(8, message.vote);
  if (message.commitIndex) writer.uint(9, message.commitIndex);
  if (message.allVoters) writer.bool(10, message.allVoters);
}
function readTransactionRequest(reader: ProtoReader, outer: number): wire.TransactionRequest {
  const message: Writable<wire.TransactionRequest> = { step: 'TRANSACTION_PREPARE', sender: 0, number: 0, id: '', part: null, written: [], mayWait: false, vote: 0, commitIndex: 0, allVoters: false };
  for (let field = reader.next(); field !== 0; field = reader.next())
    if (field === 1) message.step = reader.named(TransactionStep, 'step of a transaction');
    else if (field === 2) message.sender = reader.uint();
    else if (field === 3) message.number = reader.uint();
    else if (field === 4) message.id = reader.text();
    else if (field === 5) message.part = readTransactOperation(reader, reader.enter());
    else if (field === 6) reader.uints(message.written, PARTITIONS_MAX);
    else if (field === 7) message.mayWait = reader.bool();
    else if (field === 8) message.vote = reader.uint();
    else if (field === 9) message.commitIndex = reader.uint();
    else if (field === 10) message.allVoters = reader.bool();
    else reader.skip();
  reader.leave(outer);
  return message;
}

function writeTransactionReply(writer: ProtoWriter, message: wire.TransactionReply, bytesMax: number): void {
  writer.uint(1, message.number);
  writer.uint(2, message.senderEpoch);
  if (message.index) writer.uint(3, message.index);
  for (const item of message.items ?? []) { const max = 36, mark = writer.begin(4, max); writeReceiptItem(writer, item); writer.end(mark); }
  if (message.conflict) { const max = bytesMax, mark = writer.begin(5, max); writeTransactionConflict(writer, message.conflict); writer.end(mark); }
  if (message.code) writer.text(6, message.code);
  if (message.state) writer.text(7, message.state);
}
function readTransactionReply(reader: ProtoReader, outer: number): wire.TransactionReply {
  const message: Writable<wire.TransactionReply> = { number: 0, senderEpoch: 0, index: 0, items: [], conflict: null, code: '', state: '' as never };
  for (let field = reader.next(); field !== 0; field = reader.next())
    if (field === 1) message.number = reader.uint();
    else if (field === 2) message.senderEpoch = reader.uint();
    else if (field === 3) message.index = reader.uint();
    else if (field === 4) (message.items as unknown[]).push(readReceiptItem(reader, reader.enter()));
    else if (field === 5) message.conflict = readTransactionConflict(reader, reader.enter());
    else if (field === 6) message.code = reader.text();
    else if (field === 7) message.state = reader.text() as never;
    else reader.skip();
  reader.leave(outer);
  return message;
}

function writeClockProbe(writer: ProtoWriter, message: wire.ClockProbe): void {
  writer.uint(1, message.boot);
  writer.uint(2, message.sentAt);
  writer.uint(3, message.time);
  writer.bool(4, message.stepped);
  writer.bool(5, message.confirmed);
}
function readClockProbe(reader: ProtoReader, outer: number): wire.ClockProbe {
  const message: Writable<wire.ClockProbe> = { boot: 0, sentAt: 0, time: 0, stepped: false, confirmed: false };
  for (let field = reader.next(); field !== 0; field = reader.next())
    if (field === 1) message.boot = reader.uint();
    else if (field === 2) message.sentAt = reader.uint();
    else if (field === 3) message.time = reader.uint();
    else if (field === 4) message.stepped = reader.bool();
    else if (field === 5) message.confirmed = reader.bool();
    else reader.skip();
  reader.leave(outer);
  return message;
}

function writePing(writer: ProtoWriter, message: wire.Ping): void {
  writer.uint(1, message.boot);
  writer.uint(2, message.sentAt);
  writer.bool(3, message.probeDisk);
}
function readPing(reader: ProtoReader, outer: number): wire.Ping {
  const message: Writable<wire.Ping> = { boot: 0, sentAt: 0, probeDisk: false };
  for (let field = reader.next(); field !== 0; field = reader.next())
    if (field === 1) message.boot = reader.uint();
    else if (field === 2) message.sentAt = reader.uint();
    else if (field === 3) message.probeDisk = reader.bool();
    else reader.skip();
  reader.leave(outer);
  return message;
}

function writeLogPosition(writer: ProtoWriter, message: wire.LogPosition): void {
  writer.uint(1, message.partition);
  writer.uint(2, message.index);
}
function readLogPosition(reader: ProtoReader, outer: number): wire.LogPosition {
  const message: Writable<wire.LogPosition> = { partition: 0, index: 0 };
  for (let field = reader.next(); field !== 0; field = reader.next())
    if (field === 1) message.partition = reader.uint();
    else if (field === 2) message.index = reader.uint();
    else reader.skip();
  reader.leave(outer);
  return message;
}

function writeTransactionConflict(writer: ProtoWriter, message: wire.TransactionConflict): void {
  writer.text(1, message.keyspace);
  writer.bytes(2, message.key);
  writer.text(3, message.reason);
}
function readTransactionConflict(reader: ProtoReader, outer: number): wire.TransactionConflict {
  const message: Writable<wire.TransactionConflict> = { keyspace: '', key: EMPTY_BYTES, reason: '' as never };
  for (let field = reader.next(); field !== 0; field = reader.next())
    if (field === 1) message.keyspace = reader.text();
    else if (field === 2) message.key = reader.bytes();
    else if (field === 3) message.reason = reader.text() as never;
    else reader.skip();
  reader.leave(outer);
  return message;
}
const ConditionKind = ['CONDITION_NONE', 'CONDITION_ABSENT', 'CONDITION_EXISTS', 'CONDITION_VERSION'] as const;
const ReadLevel = ['READ_LINEARIZABLE', 'READ_QUORUM', 'READ_SESSION', 'READ_STALE'] as const;

function writeSessionMark(writer: ProtoWriter, message: wire.SessionMark): void {
  writer.uint(1, message.index);
  writer.uint(2, message.epoch);
}
function readSessionMark(reader: ProtoReader, outer: number): wire.SessionMark {
  const message: Writable<wire.SessionMark> = { index: 0, epoch: 0 };
  for (let field = reader.next(); field !== 0; field = reader.next())
    if (field === 1) message.index = reader.uint();
    else if (field === 2) message.epoch = reader.uint();
    else reader.skip();
  reader.leave(outer);
  return message;
}
const ScanContent = ['SCAN_ROWS', 'SCAN_KEYS', 'SCAN_COUNT'] as const;
const ViewUse = ['VIEW_NONE', 'VIEW_OPEN', 'VIEW_CLOSE'] as const;

function writeKeyspaceFilter(writer: ProtoWriter, message: wire.KeyspaceFilter): void {
  writer.bool(1, message.all);
  for (const item of message.names) writer.textElement(2, item);
}
function readKeyspaceFilter(reader: ProtoReader, outer: number): wire.KeyspaceFilter {
  const message: Writable<wire.KeyspaceFilter> = { all: false, names: [] };
  for (let field = reader.next(); field !== 0; field = reader.next())
    if (field === 1) message.all = reader.bool();
    else if (field === 2) { reader.count(1); (message.names as unknown[]).push(reader.text()); }
    else reader.skip();
  reader.leave(outer);
  return message;
}

function writeBatchItem(writer: ProtoWriter, message: wire.BatchItem): void {
  writer.bytes(1, message.key);
  if (message.condition) { const max = 24, mark = writer.begin(2, max); writeCondition(writer, message.condition); writer.end(mark); }
  if (message.put) { const max = message.put.value.length + 32, mark = writer.begin(3, max); writePutOperation(writer, message.put); writer.end(mark); }
  if (message.delete) writer.element(4, EMPTY_BYTES);
  if (message.increment) { const max = 36, mark = writer.begin(5, max); writeIncrementOperation(writer, message.increment); writer.end(mark); }
  if (message.check) writer.element(6, EMPTY_BYTES);
}
function readBatchItem(reader: ProtoReader, outer: number): wire.BatchItem {
  const message: Writable<wire.BatchItem> = { key: EMPTY_BYTES, condition: null, operation: undefined as never, put: null, delete: null, increment: null, check: null };
  for (let field = reader.next(); field !== 0; field = reader.next())
    if (field === 1) message.key = reader.bytes();
    else if (field === 2) message.condition = readCondition(reader, reader.enter());
    else if (field === 3) { if (message.operation) message[message.operation] = null; message.put = readPutOperation(reader, reader.enter()); message.operation = 'put'; }
    else if (field === 4) { if (message.operation) message[message.operation] = null; message.delete = readDeleteOperation(reader, reader.enter()); message.operation = 'delete'; }
    else if (field === 5) { if (message.operation) message[message.operation] = null; message.increment = readIncrementOperation(reader, reader.enter()); message.operation = 'increment'; }
    else if (field === 6) { if (message.operation) message[message.operation] = null; message.check = readCheckOperation(reader, reader.enter()); message.operation = 'check'; }
    else reader.skip();
  reader.leave(outer);
  return message;
}

function writeWatchSubscription(writer: ProtoWriter, message: wire.WatchSubscription, bytesMax: number): void {
  for (const item of message.ranges) { const max = bytesMax, mark = writer.begin(3, max); writeWatchedRange(writer, item); writer.end(mark); }
  if (message.id) writer.text(4, message.id);
  if (message.sequence) writer.uint(5, message.sequence);
  if (message.base) writer.uint(6, message.base);
  writer.packed(7, message.removed);
  for (const item of message.logs ?? []) { const max = 48, mark = writer.begin(8, max); writeWatchedLog(writer, item); writer.end(mark); }
}
function readWatchSubscription(reader: ProtoReader, outer: number): wire.WatchSubscription {
  const message: Writable<wire.WatchSubscription> = { ranges: [], id: '', sequence: 0, base: 0, removed: [], logs: [] };
  for (let field = reader.next(); field !== 0; field = reader.next())
    if (field === 3) { reader.count(1); message.ranges.push(readWatchedRange(reader, reader.enter())); }
    else if (field === 4) message.id = reader.text();
    else if (field === 5) message.sequence = reader.uint();
    else if (field === 6) message.base = reader.uint();
    else if (field === 7) reader.uints(message.removed, SUBSCRIPTION_RANGES_MAX);
    else if (field === 8) { reader.count(1); (message.logs as unknown[]).push(readWatchedLog(reader, reader.enter())); }
    else reader.skip();
  reader.leave(outer);
  return message;
}

function writeTransactionItem(writer: ProtoWriter, message: wire.TransactionItem): void {
  writer.bytes(1, message.key);
  if (message.condition) { const max = 24, mark = writer.begin(2, max); writeCondition(writer, message.condition); writer.end(mark); }
  if (message.put) { const max = message.put.value.length + 32, mark = writer.begin(3, max); writePutOperation(writer, message.put); writer.end(mark); }
  if (message.delete) writer.element(4, EMPTY_BYTES);
  if (message.increment) { const max = 36, mark = writer.begin(5, max); writeIncrementOperation(writer, message.increment); writer.end(mark); }
  if (message.check) writer.element(6, EMPTY_BYTES);
  writer.text(7, message.keyspace);
  if (message.expiresAt) writer.uint(8, message.expiresAt);
  if (message.idempotencyKey) writer.bytes(9, message.idempotencyKey);
}
function readTransactionItem(reader: ProtoReader, outer: number): wire.TransactionItem {
  const message: Writable<wire.TransactionItem> = { key: EMPTY_BYTES, condition: null, operation: undefined as never, put: null, delete: null, increment: null, check: null, keyspace: '', expiresAt: 0, idempotencyKey: EMPTY_BYTES };
  for (let field = reader.next(); field !== 0; field = reader.next())
    if (field === 1) message.key = reader.bytes();
    else if (field === 2) message.condition = readCondition(reader, reader.enter());
    else if (field === 3) { if (message.operation) message[message.operation] = null; message.put = readPutOperation(reader, reader.enter()); message.operation = 'put'; }
    else if (field === 4) { if (message.operation) message[message.operation] = null; message.delete = readDeleteOperation(reader, reader.enter()); message.operation = 'delete'; }
    else if (field === 5) { if (message.operation) message[message.operation] = null; message.increment = readIncrementOperation(reader, reader.enter()); message.operation = 'increment'; }
    else if (field === 6) { if (message.operation) message[message.operation] = null; message.check = readCheckOperation(reader, reader.enter()); message.operation = 'check'; }
    else if (field === 7) message.keyspace = reader.text();
    else if (field === 8) message.expiresAt = reader.uint();
    else if (field === 9) message.idempotencyKey = reader.bytes();
    else reader.skip();
  reader.leave(outer);
  return message;
}

function writeTransactionRead(writer: ProtoWriter, message: wire.TransactionRead): void {
  writer.text(1, message.keyspace);
  writer.bytes(2, message.key);
  writer.uint(3, message.index);
  if (message.isRange) writer.bool(4, message.isRange);
  if (message.to) writer.bytes(5, message.to);
  if (message.partition) writer.uint(6, message.partition);
  if (message.modulus) writer.uint(7, message.modulus);
}
function readTransactionRead(reader: ProtoReader, outer: number): wire.TransactionRead {
  const message: Writable<wire.TransactionRead> = { keyspace: '', key: EMPTY_BYTES, index: 0, isRange: false, to: EMPTY_BYTES, partition: 0, modulus: 0 };
  for (let field = reader.next(); field !== 0; field = reader.next())
    if (field === 1) message.keyspace = reader.text();
    else if (field === 2) message.key = reader.bytes();
    else if (field === 3) message.index = reader.uint();
    else if (field === 4) message.isRange = reader.bool();
    else if (field === 5) message.to = reader.bytes();
    else if (field === 6) message.partition = reader.uint();
    else if (field === 7) message.modulus = reader.uint();
    else reader.skip();
  reader.leave(outer);
  return message;
}

function writeLinkStep(writer: ProtoWriter, message: wire.LinkStep): void {
  writer.uint(1, message.roleRevision);
}
function readLinkStep(reader: ProtoReader, outer: number): wire.LinkStep {
  const message: Writable<wire.LinkStep> = { roleRevision: 0 };
  for (let field = reader.next(); field !== 0; field = reader.next())
    if (field === 1) message.roleRevision = reader.uint();
    else reader.skip();
  reader.leave(outer);
  return message;
}
const SnapshotStep = ['SNAPSHOT_LOCATE', 'SNAPSHOT_HOLD', 'SNAPSHOT_RELEASE', 'SNAPSHOT_READ_PREPARED', 'SNAPSHOT_READ_SUB_COUNTER', 'SNAPSHOT_RENEW', 'SNAPSHOT_CLOSE'] as const;

function writeSnapshotCounter(writer: ProtoWriter, message: wire.SnapshotCounter): void {
  writer.text(1, message.keyspace);
  writer.bytes(2, message.key);
  if (message.salts) { const max = 44 + message.salts.partitions.length * 10, mark = writer.begin(3, max); writeSalts(writer, message.salts); writer.end(mark); }
}
function readSnapshotCounter(reader: ProtoReader, outer: number): wire.SnapshotCounter {
  const message: Writable<wire.SnapshotCounter> = { keyspace: '', key: EMPTY_BYTES, salts: null };
  for (let field = reader.next(); field !== 0; field = reader.next())
    if (field === 1) message.keyspace = reader.text();
    else if (field === 2) message.key = reader.bytes();
    else if (field === 3) message.salts = readSalts(reader, reader.enter());
    else reader.skip();
  reader.leave(outer);
  return message;
}

function writeRow(writer: ProtoWriter, message: wire.Row): void {
  writer.text(1, message.keyspace);
  writer.bytes(2, message.key);
  writer.bytes(3, message.value);
  writer.uint(4, message.codec);
  writer.uint(5, message.version);
  if (message.expiresAt) writer.uint(6, message.expiresAt);
}
function readRow(reader: ProtoReader, outer: number, before?: wire.Row): wire.Row {
  const message: Writable<wire.Row> = { keyspace: '', key: EMPTY_BYTES, value: EMPTY_BYTES, codec: 0, version: 0, expiresAt: 0 };
  for (let field = reader.next(); field !== 0; field = reader.next())
    if (field === 1) message.keyspace = reader.text(before?.keyspace);
    else if (field === 2) message.key = reader.bytes();
    else if (field === 3) message.value = reader.bytes();
    else if (field === 4) message.codec = reader.uint();
    else if (field === 5) message.version = reader.uint();
    else if (field === 6) message.expiresAt = reader.uint();
    else reader.skip();
  reader.leave(outer);
  return message;
}

function writeChange(writer: ProtoWriter, message: wire.Change): void {
  writer.text(1, message.keyspace);
  writer.bytes(2, message.key);
  writer.uint(3, message.version);
  writer.bool(4, message.deleted);
  writer.bytes(5, message.value);
  writer.uint(6, message.codec);
  writer.uint(7, message.expiresAt);
  writer.bool(8, message.touched);
  if (message.transaction) writer.text(9, message.transaction);
  if (message.partition) writer.uint(10, message.partition);
}
function readChange(reader: ProtoReader, outer: number, before?: wire.Change): wire.Change {
  const message: Writable<wire.Change> = { keyspace: '', key: EMPTY_BYTES, version: 0, deleted: false, value: EMPTY_BYTES, codec: 0, expiresAt: 0, touched: false, transaction: '', partition: 0 };
  for (let field = reader.next(); field !== 0; field = reader.next())
    if (field === 1) message.keyspace = reader.text(before?.keyspace);
    else if (field === 2) message.key = reader.bytes();
    else if (field === 3) message.version = reader.uint();
    else if (field === 4) message.deleted = reader.bool();
    else if (field === 5) message.value = reader.bytes();
    else if (field === 6) message.codec = reader.uint();
    else if (field === 7) message.expiresAt = reader.uint();
    else if (field === 8) message.touched = reader.bool();
    else if (field === 9) message.transaction = reader.text();
    else if (field === 10) message.partition = reader.uint();
    else reader.skip();
  reader.leave(outer);
  return message;
}

function writeLeaderClock(writer: ProtoWriter, message: wire.LeaderClock): void {
  writer.uint(1, message.time);
  writer.uint(2, message.logAheadMs);
}
function readLeaderClock(reader: ProtoReader, outer: number): wire.LeaderClock {
  const message: Writable<wire.LeaderClock> = { time: 0, logAheadMs: 0 };
  for (let field = reader.next(); field !== 0; field = reader.next())
    if (field === 1) message.time = reader.uint();
    else if (field === 2) message.logAheadMs = reader.uint();
    else reader.skip();
  reader.leave(outer);
  return message;
}

function writeLogStamp(writer: ProtoWriter, message: wire.LogStamp): void {
  writer.uint(1, message.entryTime);
  writer.uint(2, message.leadership);
  if (message.fence) writer.uint(3, message.fence);
  if (message.oldestLock) writer.uint(4, message.oldestLock);
  if (message.hasRecords) writer.bool(5, message.hasRecords);
  if (message.earliestTime) writer.uint(6, message.earliestTime);
  if (message.latestTime) writer.uint(7, message.latestTime);
  if (message.hasAdds) writer.bool(8, message.hasAdds);
}
function readLogStamp(reader: ProtoReader, outer: number): wire.LogStamp {
  const message: Writable<wire.LogStamp> = { entryTime: 0, leadership: 0, fence: 0, oldestLock: 0, hasRecords: false, earliestTime: 0, latestTime: 0, hasAdds: false };
  for (let field = reader.next(); field !== 0; field = reader.next())
    if (field === 1) message.entryTime = reader.uint();
    else if (field === 2) message.leadership = reader.uint();
    else if (field === 3) message.fence = reader.uint();
    else if (field === 4) message.oldestLock = reader.uint();
    else if (field === 5) message.hasRecords = reader.bool();
    else if (field === 6) message.earliestTime = reader.uint();
    else if (field === 7) message.latestTime = reader.uint();
    else if (field === 8) message.hasAdds = reader.bool();
    else reader.skip();
  reader.leave(outer);
  return message;
}

function writeWatchNews(writer: ProtoWriter, message: wire.WatchNews): void {
  writer.text(3, message.node);
  if (message.oldestIndex) writer.uint(4, message.oldestIndex);
  if (message.newestIndex) writer.uint(5, message.newestIndex);
  if (message.joinableIndex) writer.uint(10, message.joinableIndex);
  for (const item of message.logs ?? []) { const max = 36, mark = writer.begin(6, max); writePolledLog(writer, item); writer.end(mark); }
  if (message.isUnknown) writer.bool(7, message.isUnknown);
  for (const item of message.withheld ?? []) writer.textElement(8, item);
  if (message.retryAfterMs) writer.uint(9, message.retryAfterMs);
}
function readWatchNews(reader: ProtoReader, outer: number): wire.WatchNews {
  const message: Writable<wire.WatchNews> = { node: '', oldestIndex: 0, newestIndex: 0, joinableIndex: 0, logs: [], isUnknown: false, withheld: [], retryAfterMs: 0 };
  for (let field = reader.next(); field !== 0; field = reader.next())
    if (field === 3) message.node = reader.text();
    else if (field === 4) message.oldestIndex = reader.uint();
    else if (field === 5) message.newestIndex = reader.uint();
    else if (field === 10) message.joinableIndex = reader.uint();
    else if (field === 6) (message.logs as unknown[]).push(readPolledLog(reader, reader.enter()));
    else if (field === 7) message.isUnknown = reader.bool();
    else if (field === 8) (message.withheld as unknown[]).push(reader.text());
    else if (field === 9) message.retryAfterMs = reader.uint();
    else reader.skip();
  reader.leave(outer);
  return message;
}

function writeSnapshotPartition(writer: ProtoWriter, message: wire.SnapshotPartition, bytesMax: number): void {
  writer.uint(1, message.partition);
  writer.uint(2, message.index);
  for (const item of message.prepared) { const max = bytesMax, mark = writer.begin(3, max); writeSnapshotPart(writer, item); writer.end(mark); }
  for (const item of message.committed) { const max = bytesMax, mark = writer.begin(4, max); writeSnapshotPart(writer, item); writer.end(mark); }
  for (const item of message.counters) { const max = bytesMax, mark = writer.begin(5, max); writeSnapshotCounter(writer, item); writer.end(mark); }
  if (message.time) writer.uint(6, message.time);
  if (message.modulus) writer.uint(7, message.modulus);
}
function readSnapshotPartition(reader: ProtoReader, outer: number): wire.SnapshotPartition {
  const message: Writable<wire.SnapshotPartition> = { partition: 0, index: 0, prepared: [], committed: [], counters: [], time: 0, modulus: 0 };
  for (let field = reader.next(); field !== 0; field = reader.next())
    if (field === 1) message.partition = reader.uint();
    else if (field === 2) message.index = reader.uint();
    else if (field === 3) message.prepared.push(readSnapshotPart(reader, reader.enter()));
    else if (field === 4) message.committed.push(readSnapshotPart(reader, reader.enter()));
    else if (field === 5) message.counters.push(readSnapshotCounter(reader, reader.enter()));
    else if (field === 6) message.time = reader.uint();
    else if (field === 7) message.modulus = reader.uint();
    else reader.skip();
  reader.leave(outer);
  return message;
}

function writeReplica(writer: ProtoWriter, message: Replica): void {
  writer.text(1, message.id);
  writer.text(2, message.node);
}
function readReplica(reader: ProtoReader, outer: number): Replica {
  const message: Writable<Replica> = { id: '', node: '' };
  for (let field = reader.next(); field !== 0; field = reader.next())
    if (field === 1) message.id = reader.text();
    else if (field === 2) message.node = reader.text();
    else reader.skip();
  reader.leave(outer);
  return message;
}

function writeEntryTrace(writer: ProtoWriter, message: wire.EntryTrace): void {
  writer.uint(1, message.index);
  writer.text(2, message.traceParent);
}
function readEntryTrace(reader: ProtoReader, outer: number): wire.EntryTrace {
  const message: Writable<wire.EntryTrace> = { index: 0, traceParent: '' };
  for (let field = reader.next(); field !== 0; field = reader.next())
    if (field === 1) message.index = reader.uint();
    else if (field === 2) message.traceParent = reader.text();
    else reader.skip();
  reader.leave(outer);
  return message;
}
const DiskState = ['DISK_UNREPORTED', 'DISK_WRITABLE', 'DISK_IN_RESERVE', 'DISK_EXHAUSTED'] as const;
const CopyOrderKind = ['COPY_DROP', 'COPY_INSTALL', 'COPY_LOOK'] as const;
const CounterOrderKind = ['COUNTER_LOOK', 'COUNTER_OPEN', 'COUNTER_CLOSE', 'COUNTER_FORGET', 'COUNTER_ASK'] as const;
const TransactionStep = ['TRANSACTION_PREPARE', 'TRANSACTION_COMMIT', 'TRANSACTION_ABORT', 'TRANSACTION_ASK'] as const;

function readCheckOperation(reader: ProtoReader, outer: number): wire.CheckOperation {
  const message: Writable<wire.CheckOperation> = {  };
  for (let field = reader.next(); field !== 0; field = reader.next())
    reader.skip();
  reader.leave(outer);
  return message;
}

function writeWatchedRange(writer: ProtoWriter, message: wire.WatchedRange): void {
  writer.text(1, message.keyspace);
  writer.bytes(2, message.from);
  writer.bytes(3, message.to);
  writer.bool(5, message.keysOnly);
  if (message.after) writer.uint(6, message.after);
  if (message.id) writer.uint(7, message.id);
  if (message.onlyIn) writer.uint(8, message.onlyIn);
}
function readWatchedRange(reader: ProtoReader, outer: number): wire.WatchedRange {
  const message: Writable<wire.WatchedRange> = { keyspace: '', from: EMPTY_BYTES, to: EMPTY_BYTES, keysOnly: false, after: 0, id: 0, onlyIn: 0 };
  for (let field = reader.next(); field !== 0; field = reader.next())
    if (field === 1) message.keyspace = reader.text();
    else if (field === 2) message.from = reader.bytes();
    else if (field === 3) message.to = reader.bytes();
    else if (field === 5) message.keysOnly = reader.bool();
    else if (field === 6) message.after = reader.uint();
    else if (field === 7) message.id = reader.uint();
    else if (field === 8) message.onlyIn = reader.uint();
    else reader.skip();
  reader.leave(outer);
  return message;
}

function writeWatchedLog(writer: ProtoWriter, message: wire.WatchedLog): void {
  writer.uint(1, message.partition);
  writer.uint(2, message.modulus);
  writer.uint(3, message.index);
  writer.uint(4, message.joinedFrom);
}
function readWatchedLog(reader: ProtoReader, outer: number): wire.WatchedLog {
  const message: Writable<wire.WatchedLog> = { partition: 0, modulus: 0, index: 0, joinedFrom: 0 };
  for (let field = reader.next(); field !== 0; field = reader.next())
    if (field === 1) message.partition = reader.uint();
    else if (field === 2) message.modulus = reader.uint();
    else if (field === 3) message.index = reader.uint();
    else if (field === 4) message.joinedFrom = reader.uint();
    else reader.skip();
  reader.leave(outer);
  return message;
}

function writePolledLog(writer: ProtoWriter, message: wire.PolledLog): void {
  writer.uint(1, message.index);
  writer.bool(2, message.hasEnded);
  writer.bool(3, message.refusesJoining);
}
function readPolledLog(reader: ProtoReader, outer: number): wire.PolledLog {
  const message: Writable<wire.PolledLog> = { index: 0, hasEnded: false, refusesJoining: false };
  for (let field = reader.next(); field !== 0; field = reader.next())
    if (field === 1) message.index = reader.uint();
    else if (field === 2) message.hasEnded = reader.bool();
    else if (field === 3) message.refusesJoining = reader.bool();
    else reader.skip();
  reader.leave(outer);
  return message;
}

function writeSnapshotPart(writer: ProtoWriter, message: wire.SnapshotPart): void {
  writer.text(1, message.transaction);
  writer.uint(2, message.partition);
  writer.uint(3, message.index);
}
function readSnapshotPart(reader: ProtoReader, outer: number): wire.SnapshotPart {
  const message: Writable<wire.SnapshotPart> = { transaction: '', partition: 0, index: 0 };
  for (let field = reader.next(); field !== 0; field = reader.next())
    if (field === 1) message.transaction = reader.text();
    else if (field === 2) message.partition = reader.uint();
    else if (field === 3) message.index = reader.uint();
    else reader.skip();
  reader.leave(outer);
  return message;
}
