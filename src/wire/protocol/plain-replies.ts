/**
 * Reads and writes *plain replies*: fixed-layout records for the usual final replies to plain requests
 * (plain-requests.ts). They are the receipt of a write that has just taken effect, and values that were read from an
 * unsalted key on the leader. Anything else is an ordinary `Reply`. Integers are little-endian.
 *
 *   offset  bytes
 *   0       4      length of the record
 *   4       1      kind: 1 receipt, 2 value, 3 values
 *   5       1      1 if the stages are set, otherwise 0
 *   6       2      partition
 *   8       8      id of the request
 *   16      20     the node's stages, 4 bytes each, in µs: queue, fsync, replication, apply, read
 *   36             a receipt: u64 epoch | u64 version | u64 log time | u8 durability (0 leader, 1 quorum, 2 all)
 *   36             for each value: u32 length of its bytes | u8 found | u8 codec | u64 version | u64 epoch
 *                  | u64 expires at | u64 seen index | bytes
 */
import type { ByteBuffer } from '../../common/bytes/byte-buffer.ts';
import { copyBytes, readU32, readU64, writeU32, writeU64 } from '../../common/bytes/bytes.ts';
import { COALESCED_OPERATIONS_MAX } from '../../common/limits.ts';
import type { Receipt, Reply, Timing, Value } from './messages.ts';
import { checkItemCount, malformedRecord, NO_RECORDS } from './plain-requests.ts';

/** The kinds of plain replies. */
export const PLAIN_RECEIPT = 1;
export const PLAIN_VALUE = 2;
export const PLAIN_VALUES = 3;

/** The stages of a plain reply, by their position in the record. */
export const PLAIN_STAGES = { queue: 0, fsync: 1, replication: 2, apply: 3, read: 4 } as const;

const STAGES_AT = 16;
const HEADER_BYTES = 36;
const RECEIPT_BYTES = HEADER_BYTES + 25;
const VALUE_HEADER_BYTES = 38;
const DURABILITIES: readonly Receipt['durability'][] = ['leader', 'quorum', 'all'];
const UINT32_MAX = 2 ** 32 - 1;

/** A reusable cursor over consecutive plain replies. Its accessors read the current record in place. */
export class PlainReplies {
  bytes = NO_RECORDS;
  /** The bounds of the current record in `bytes`. */
  start = 0;
  end = 0;
  /** The number of values in the current record. */
  valueCount = 0;
  readonly #valueOffsets = new Int32Array(COALESCED_OPERATIONS_MAX);
  #limit = 0;

  /** Places the cursor before the first of the records in `[start, end)`. */
  open(bytes: Buffer, start: number, end: number): this {
    this.bytes = bytes;
    this.start = start;
    this.end = start;
    this.#limit = end;
    return this;
  }

  /** Lets go of the bytes, so that an idle cursor does not keep a large message in memory. */
  close(): void {
    this.open(NO_RECORDS, 0, 0);
  }

  /** The end of the last record in `bytes`. */
  get limit(): number {
    return this.#limit;
  }

  /**
   * Moves to the next record. Returns false if there is none.
   * @throws RingkeepError INVALID_ARGUMENT if the record is malformed
   */
  next(): boolean {
    const { bytes, end: start } = this;
    if (start === this.#limit) return false;
    if (start + HEADER_BYTES > this.#limit) throw malformedRecord('reply');
    const end = start + readU32(bytes, start);
    this.start = start;
    this.valueCount = 0;
    if (end > this.#limit || bytes[start + 5]! > 1 || !this.#scanBody(end)) throw malformedRecord('reply');
    this.end = end;
    return true;
  }

  /**
   * Checks all records behind the current one, which must be those of one frame.
   * @throws RingkeepError INVALID_ARGUMENT, or MESSAGE_TOO_LARGE for more than MESSAGE_ITEMS_MAX replies and values
   */
  check(): void {
    let items = 0;
    while (this.next()) items += 1 + this.valueCount;
    checkItemCount(items);
  }

  #scanBody(end: number): boolean {
    const { bytes, start, kind } = this;
    if (!this.#areSafe(start + 8, 1)) return false;
    let at = start + HEADER_BYTES;
    if (kind === PLAIN_RECEIPT)
      return end === start + RECEIPT_BYTES && bytes[end - 1]! < DURABILITIES.length && this.#areSafe(at, 3);
    while (at + VALUE_HEADER_BYTES <= end && this.valueCount < COALESCED_OPERATIONS_MAX) {
      if (bytes[at + 4]! > 1 || !this.#areSafe(at + 6, 4)) return false;
      this.#valueOffsets[this.valueCount++] = at;
      at += VALUE_HEADER_BYTES + readU32(bytes, at);
    }
    return at === end && (kind === PLAIN_VALUES || (kind === PLAIN_VALUE && this.valueCount === 1));
  }

  /** Returns whether `count` consecutive 8-byte integers are all below 2^53. */
  #areSafe(at: number, count: number): boolean {
    for (let last = at + 7; last < at + 8 * count; last += 8)
      if (this.bytes[last] !== 0 || this.bytes[last - 1]! > 0x1f) return false;
    return true;
  }

  /** One of `PLAIN_RECEIPT`, `PLAIN_VALUE` and `PLAIN_VALUES`. */
  get kind(): number {
    return this.bytes[this.start + 4]!;
  }

  get hasStages(): boolean {
    return this.bytes[this.start + 5] === 1;
  }

  set hasStages(hasStages: boolean) {
    this.bytes[this.start + 5] = hasStages ? 1 : 0;
  }

  get partition(): number {
    return this.bytes[this.start + 6]! | (this.bytes[this.start + 7]! << 8);
  }

  get id(): number {
    return readU64(this.bytes, this.start + 8);
  }

  set id(id: number) {
    writeU64(this.bytes, this.start + 8, id);
  }

  /** Returns the duration in µs of one of the `PLAIN_STAGES`. */
  stageUs(stage: number): number {
    return readU32(this.bytes, this.start + STAGES_AT + 4 * stage);
  }

  /** The fields of a receipt. */
  get epoch(): number {
    return readU64(this.bytes, this.start + HEADER_BYTES);
  }

  get version(): number {
    return readU64(this.bytes, this.start + HEADER_BYTES + 8);
  }

  get logTime(): number {
    return readU64(this.bytes, this.start + HEADER_BYTES + 16);
  }

  get durability(): Receipt['durability'] {
    return DURABILITIES[this.bytes[this.start + HEADER_BYTES + 24]!]!;
  }

  /** Returns one of the current record's values. It owns its bytes, unless it `isBorrowed` from the record. */
  toValue(position: number, isBorrowed = false): Value {
    const { bytes } = this;
    const at = this.#valueOffsets[position]!;
    const start = at + VALUE_HEADER_BYTES;
    const end = start + readU32(bytes, at);
    const value = isBorrowed ? bytes.subarray(start, end) : Buffer.allocUnsafe(end - start);
    if (!isBorrowed) copyBytes(bytes, start, end, value, 0);
    return {
      found: bytes[at + 4] === 1,
      value,
      codec: bytes[at + 5]!,
      version: readU64(bytes, at + 6),
      epoch: readU64(bytes, at + 14),
      partition: this.partition,
      expiresAt: readU64(bytes, at + 22),
      seenIndex: readU64(bytes, at + 30),
      stalenessMs: 0,
      salts: null,
    };
  }

  /** Converts all records behind the current one, and closes the cursor. */
  toReplies(): Reply[] {
    const replies: Reply[] = [];
    while (this.next()) replies.push(this.toReply());
    this.close();
    return replies;
  }

  /** Converts the current record into a reply. It owns its bytes, unless it `isBorrowed` from the record. */
  toReply(isBorrowed = false): Reply {
    const { id, kind } = this;
    const timing = this.hasStages ? this.#toTiming() : null;
    if (kind === PLAIN_RECEIPT)
      return { id, end: true, result: 'receipt', receipt: this.#toReceipt(), timing };
    if (kind === PLAIN_VALUE)
      return { id, end: true, result: 'value', value: this.toValue(0, isBorrowed), timing };
    const values = new Array<Value>(this.valueCount);
    for (let position = 0; position < values.length; position++)
      values[position] = this.toValue(position, isBorrowed);
    return { id, end: true, result: 'values', values: { values }, timing };
  }

  #toReceipt(): Receipt {
    const { partition, epoch, version, durability, logTime } = this;
    return {
      partition,
      epoch,
      version,
      durability,
      logTime,
      duplicate: false,
      counter: 0,
      conditionFailed: false,
      index: version,
      items: [],
      repeated: false,
      salts: null,
    };
  }

  #toTiming(): Timing {
    return {
      routeUs: 0,
      networkUs: 0,
      stallUs: 0,
      queueUs: this.stageUs(PLAIN_STAGES.queue),
      fsyncUs: this.stageUs(PLAIN_STAGES.fsync),
      replicationUs: this.stageUs(PLAIN_STAGES.replication),
      applyUs: this.stageUs(PLAIN_STAGES.apply),
      readUs: this.stageUs(PLAIN_STAGES.read),
      causes: [],
      stalledProcess: '',
      follower: '',
    };
  }
}

/** Begins a record without stages, and returns its offset. It is complete after each value that is added to it. */
export function beginPlainReply(out: ByteBuffer, kind: number, id: number, partition: number): number {
  const at = out.extend(HEADER_BYTES);
  const { bytes } = out;
  writeU32(bytes, at, HEADER_BYTES);
  bytes[at + 4] = kind;
  bytes[at + 5] = 0;
  bytes[at + 6] = partition;
  bytes[at + 7] = partition >>> 8;
  writeU64(bytes, at + 8, id);
  for (let offset = STAGES_AT; offset < HEADER_BYTES; offset++) bytes[at + offset] = 0;
  return at;
}

/** Writes the receipt of a write that has taken effect with this version. Returns the offset of the record. */
export function writePlainReceipt(
  out: ByteBuffer,
  id: number,
  receipt: Pick<Receipt, 'partition' | 'epoch' | 'version' | 'logTime' | 'durability'>,
): number {
  const start = beginPlainReply(out, PLAIN_RECEIPT, id, receipt.partition);
  const at = out.extend(RECEIPT_BYTES - HEADER_BYTES);
  const { bytes } = out;
  writeU32(bytes, start, RECEIPT_BYTES);
  writeU64(bytes, at, receipt.epoch);
  writeU64(bytes, at + 8, receipt.version);
  writeU64(bytes, at + 16, receipt.logTime);
  bytes[at + 24] = DURABILITIES.indexOf(receipt.durability);
  return start;
}

/** Adds a value to the buffer's last record, which begins at `start`. */
export function addPlainValue(out: ByteBuffer, start: number, value: Value): void {
  const at = out.extend(VALUE_HEADER_BYTES);
  out.append(value.value);
  const { bytes } = out;
  writeU32(bytes, start, out.length - start);
  writeU32(bytes, at, value.value.length);
  bytes[at + 4] = value.found ? 1 : 0;
  bytes[at + 5] = value.codec;
  writeU64(bytes, at + 6, value.version);
  writeU64(bytes, at + 14, value.epoch);
  writeU64(bytes, at + 22, value.expiresAt);
  writeU64(bytes, at + 30, value.seenIndex);
}

/** Sets one of the `PLAIN_STAGES` of the record that begins at `start`. */
export function setPlainStage(bytes: Buffer, start: number, stage: number, us: number): void {
  bytes[start + 5] = 1;
  writeU32(bytes, start + STAGES_AT + 4 * stage, Math.min(us, UINT32_MAX));
}

/**
 * Writes a reply as a plain record. Returns false, and writes nothing, if a record cannot express it. A record does not
 * name the follower that ended the replication stage.
 */
export function writePlainReply(out: ByteBuffer, reply: Reply): boolean {
  const { id, receipt, timing } = reply;
  if (!reply.end || reply.waitedMs || (timing && !isPlainTiming(timing))) return false;
  let start: number;
  if (receipt) {
    if (!isPlainReceipt(receipt)) return false;
    start = writePlainReceipt(out, id, receipt);
  } else {
    const values = reply.value ? [reply.value] : (reply.values?.values ?? []);
    const partition = values[0]?.partition;
    const isPlain = (value: Value): boolean =>
      value.partition === partition && value.stalenessMs === 0 && !value.salts && !value.expired;
    if (partition === undefined || values.length > COALESCED_OPERATIONS_MAX || !values.every(isPlain))
      return false;
    start = beginPlainReply(out, reply.value ? PLAIN_VALUE : PLAIN_VALUES, id, partition);
    for (const value of values) addPlainValue(out, start, value);
  }
  if (timing) {
    setPlainStage(out.bytes, start, PLAIN_STAGES.queue, timing.queueUs);
    setPlainStage(out.bytes, start, PLAIN_STAGES.fsync, timing.fsyncUs);
    setPlainStage(out.bytes, start, PLAIN_STAGES.replication, timing.replicationUs);
    setPlainStage(out.bytes, start, PLAIN_STAGES.apply, timing.applyUs);
    setPlainStage(out.bytes, start, PLAIN_STAGES.read, timing.readUs);
  }
  return true;
}

/** Returns whether a record can express the receipt. */
export function isPlainReceipt(receipt: Receipt): boolean {
  const { duplicate, conditionFailed, repeated, salts, transaction, items, counter, index, version } =
    receipt;
  if (duplicate || conditionFailed || repeated || salts || transaction) return false;
  return (
    items.length === 0 && counter === 0 && index === version && DURABILITIES.includes(receipt.durability)
  );
}

function isPlainTiming({
  routeUs,
  networkUs,
  stallUs,
  causes,
  stalledProcess,
  isNodeUntimed,
}: Timing): boolean {
  return routeUs + networkUs + stallUs + causes.length === 0 && stalledProcess === '' && !isNodeUntimed;
}
