/**
 * Codecs of what is asked of a range of keys, scans and watches, and of the changes that watches are answered with, by hand (see protobuf.ts for
 * why). Field numbers are those of proto/ringkeep.proto.
 */
import type {
  Change,
  Changes,
  ScanContent,
  ScanOperation,
  ViewUse,
  WatchOperation,
} from '../protocol/index.ts';
import { broken, EMPTY_BYTES, type ProtoReader, type ProtoWriter } from './protobuf.ts';

const CONTENTS: readonly ScanContent[] = ['SCAN_ROWS', 'SCAN_KEYS', 'SCAN_COUNT'];
const VIEW_USES: readonly ViewUse[] = ['VIEW_NONE', 'VIEW_OPEN', 'VIEW_CLOSE'];

/** Bytes of the numbers and lengths of either operation, at most. */
export const RANGE_HEAD_BYTES = 160;

/** Writes a scan as the operation of the request that is open. */
export function writeScan(writer: ProtoWriter, operation: ScanOperation): void {
  const { partition, cursor, bytesMax, allKeyspaces, from = EMPTY_BYTES, to = EMPTY_BYTES } = operation;
  const { reverse = false, rowsMax = 0, content = 'SCAN_ROWS', view = '', viewUse = 'VIEW_NONE' } = operation;
  const size = cursor.length + from.length + to.length + view.length * 3 + RANGE_HEAD_BYTES;
  const scan = writer.begin(16, size);
  writer.uint(1, partition);
  writer.bytes(2, cursor);
  writer.uint(3, bytesMax);
  writer.bool(4, allKeyspaces);
  writer.bytes(5, from);
  writer.bytes(6, to);
  writer.bool(7, reverse);
  writer.uint(8, rowsMax);
  writer.uint(9, CONTENTS.indexOf(content));
  writer.text(10, view);
  writer.uint(11, VIEW_USES.indexOf(viewUse));
  writer.end(scan);
}

/** An unknown name of a newer version must not silently become another one. */
function named<T>(names: readonly T[], number: number): T {
  const name = names[number];
  if (name === undefined) throw broken('an unknown kind of scan');
  return name;
}

/** Reads a scan, the reader's present field. */
export function readScan(reader: ProtoReader): ScanOperation {
  const scan: ScanOperation = {
    partition: 0,
    cursor: EMPTY_BYTES,
    bytesMax: 0,
    allKeyspaces: false,
    from: EMPTY_BYTES,
    to: EMPTY_BYTES,
    reverse: false,
    rowsMax: 0,
    content: 'SCAN_ROWS',
    view: '',
    viewUse: 'VIEW_NONE',
  };
  const outer = reader.enter();
  for (let field = reader.next(); field !== 0; field = reader.next()) {
    if (field === 1) scan.partition = reader.uint();
    else if (field === 2) scan.cursor = reader.bytes();
    else if (field === 3) scan.bytesMax = reader.uint();
    else if (field === 4) scan.allKeyspaces = reader.bool();
    else if (field === 5) scan.from = reader.bytes();
    else if (field === 6) scan.to = reader.bytes();
    else if (field === 7) scan.reverse = reader.bool();
    else if (field === 8) scan.rowsMax = reader.uint();
    else if (field === 9) scan.content = named(CONTENTS, reader.uint());
    else if (field === 10) scan.view = reader.text();
    else if (field === 11) scan.viewUse = named(VIEW_USES, reader.uint());
    else reader.skip();
  }
  reader.leave(outer);
  return scan;
}

/** Writes a watch as the operation of the request that is open. */
export function writeWatch(writer: ProtoWriter, operation: WatchOperation): void {
  const watch = writer.begin(26, operation.from.length + operation.to.length + RANGE_HEAD_BYTES);
  writer.uint(1, operation.partition);
  writer.uint(2, operation.after);
  writer.bool(3, operation.now);
  writer.bytes(4, operation.from);
  writer.bytes(5, operation.to);
  writer.bool(6, operation.allKeyspaces);
  writer.bool(7, operation.keysOnly);
  writer.uint(8, operation.bytesMax);
  writer.uint(9, operation.waitMs);
  writer.end(watch);
}

/** Reads a watch, the reader's present field. */
export function readWatch(reader: ProtoReader): WatchOperation {
  const watch: WatchOperation = {
    partition: 0,
    after: 0,
    now: false,
    from: EMPTY_BYTES,
    to: EMPTY_BYTES,
    allKeyspaces: false,
    keysOnly: false,
    bytesMax: 0,
    waitMs: 0,
  };
  const outer = reader.enter();
  for (let field = reader.next(); field !== 0; field = reader.next()) {
    if (field === 1) watch.partition = reader.uint();
    else if (field === 2) watch.after = reader.uint();
    else if (field === 3) watch.now = reader.bool();
    else if (field === 4) watch.from = reader.bytes();
    else if (field === 5) watch.to = reader.bytes();
    else if (field === 6) watch.allKeyspaces = reader.bool();
    else if (field === 7) watch.keysOnly = reader.bool();
    else if (field === 8) watch.bytesMax = reader.uint();
    else if (field === 9) watch.waitMs = reader.uint();
    else reader.skip();
  }
  reader.leave(outer);
  return watch;
}

/** Writes changes as the result of the reply that is open. */
export function writeChanges(
  writer: ProtoWriter,
  { changes, index, more = false }: Changes,
  bytesMax: number,
): void {
  const mark = writer.begin(7, bytesMax);
  for (const change of changes) {
    const size = change.keyspace.length * 3 + change.key.length + change.value.length + RANGE_HEAD_BYTES;
    const inner = writer.begin(1, size);
    writer.text(1, change.keyspace);
    writer.bytes(2, change.key);
    writer.uint(3, change.version);
    writer.bool(4, change.deleted);
    writer.bytes(5, change.value);
    writer.uint(6, change.codec);
    writer.uint(7, change.expiresAt);
    writer.bool(8, change.touched);
    writer.end(inner);
  }
  writer.uint(2, index);
  writer.bool(3, more);
  writer.end(mark);
}

function readChange(reader: ProtoReader, keyspace: string): Change {
  const change: Change = {
    keyspace: '',
    key: EMPTY_BYTES,
    version: 0,
    deleted: false,
    value: EMPTY_BYTES,
    codec: 0,
    expiresAt: 0,
    touched: false,
  };
  const outer = reader.enter();
  for (let field = reader.next(); field !== 0; field = reader.next()) {
    if (field === 1) change.keyspace = reader.text(keyspace);
    else if (field === 2) change.key = reader.bytes();
    else if (field === 3) change.version = reader.uint();
    else if (field === 4) change.deleted = reader.bool();
    else if (field === 5) change.value = reader.bytes();
    else if (field === 6) change.codec = reader.uint();
    else if (field === 7) change.expiresAt = reader.uint();
    else if (field === 8) change.touched = reader.bool();
    else reader.skip();
  }
  reader.leave(outer);
  return change;
}

/** Reads changes, the reader's present field. */
export function readChanges(reader: ProtoReader): Changes {
  const changes: Changes = { changes: [], index: 0, more: false };
  let keyspace = '';
  const outer = reader.enter();
  for (let field = reader.next(); field !== 0; field = reader.next()) {
    if (field === 1) {
      const change = readChange(reader, keyspace);
      keyspace = change.keyspace;
      changes.changes.push(change);
    } else if (field === 2) changes.index = reader.uint();
    else if (field === 3) changes.more = reader.bool();
    else reader.skip();
  }
  reader.leave(outer);
  return changes;
}
