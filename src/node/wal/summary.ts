/**
 * The summary of a finished segment: what a replay needs of it, without the payloads of entries. Pure. It follows from the segment's
 * bytes alone, so it can be lost at any time, and is checked by making it again (docs/internals/log.md, "Summaries").
 *
 *     magic "RKWI" | crc u32 | version u32 | seed of the segment u32 | end of its records u32 | lines
 *     line   partition u32 | length of the payload u32      an entry that only continues the partition's record before it
 *            WHOLE u32 | bytes kept of the payload u32 | header | those bytes
 *            SKIP u32 | length of the record u32            a mark other than the first, which a whole log does not need
 *
 * Little-endian; `crc` covers all behind it.
 * INVARIANT: a summary is made only of records that pass both their checksums.
 */
import { crc32c } from '../../common/crc32c.ts';
import { REWRITE_HEADER_BYTES } from './payloads.ts';
import {
  type ByteView,
  byteView,
  getHeader,
  HEADER_BYTES,
  isPayloadIntact,
  type RecordHeader,
  recordLength,
  TYPE_ENTRY,
  TYPE_MARK,
} from './record.ts';
import { type ScanItem, SEGMENT_HEADER_BYTES, segmentName } from './segment.ts';

const MAGIC = 0x49_57_4b_52;
const VERSION = 1;
const SUMMARY_HEADER_BYTES = 20;
const LINE_BYTES = 8;
const FULL_RECORD = 0xffff_ffff;
const SKIP = 0xffff_fffe;
const EMPTY = new Uint8Array(0);

/** What the names of summaries end with. */
export const SUMMARY_SUFFIX = '.sum';

/** Returns the file name of the summary of segment `number`. */
export function summaryName(number: number): string {
  return segmentName(number).replace('.wal', SUMMARY_SUFFIX);
}

/** Returns the header of the plain entry that continues `before`, as far as a replay looks at it. */
function nextEntryHeader(previous: RecordHeader, lsn: number, payloadLength: number): RecordHeader {
  return {
    type: TYPE_ENTRY,
    flags: 0,
    partition: previous.partition,
    index: previous.index + 1,
    epoch: previous.epoch,
    lsn,
    durableLsn: 0,
    previousLsn: previous.lsn,
    payloadLength,
    payloadCrc: 0,
  };
}

/** Makes the summary of a segment from its bytes, some at a time. */
export class Summarizer {
  /** Where in the segment the next bytes have to begin. */
  offset = SEGMENT_HEADER_BYTES;
  readonly #seed: number;
  /** The last record of each partition. */
  readonly #last = new Map<number, RecordHeader>();
  #lastLsn: number;
  #hasMark = false;
  #out: ByteView = byteView(new Uint8Array(4096));
  #end = SUMMARY_HEADER_BYTES;

  constructor(seed: number, baseLsn: number) {
    this.#seed = seed;
    this.#lastLsn = baseLsn - 1;
  }

  /** Takes the whole records at the beginning of `bytes`. Returns how many bytes the next one needs; 0: what comes is no good record. */
  consume(bytes: Uint8Array): number {
    const source = byteView(bytes);
    for (let at = 0; ; ) {
      if (at + HEADER_BYTES > bytes.length) return HEADER_BYTES;
      const header = getHeader(source, at, this.#seed, this.offset);
      if (header === null) return 0;
      const length = recordLength(header.payloadLength);
      if (at + length > bytes.length) return length;
      if (!isPayloadIntact(bytes, at, header)) return 0;
      this.#add(header, bytes, at);
      at += length;
      this.offset += length;
    }
  }

  /** Returns the summary; null unless all records before `nextBaseLsn` were taken. */
  finish(nextBaseLsn: number): Uint8Array | null {
    if (this.#lastLsn !== nextBaseLsn - 1 || this.offset >= 2 ** 32) return null;
    const { bytes, view } = this.#out;
    for (const [at, word] of [MAGIC, 0, VERSION, this.#seed, this.offset].entries())
      view.setUint32(4 * at, word, true);
    view.setUint32(4, crc32c(bytes.subarray(8, this.#end)), true);
    return bytes.subarray(0, this.#end);
  }

  #add(header: RecordHeader, bytes: Uint8Array, at: number): void {
    const { type, flags, partition, payloadLength } = header;
    if (type === TYPE_MARK && this.#hasMark) this.#appendLine(SKIP, recordLength(payloadLength), EMPTY);
    else if (this.#isPlainContinuation(header)) this.#appendLine(partition, payloadLength, EMPTY);
    else {
      const entryBytesKept = flags === 0 ? 0 : Math.min(payloadLength, REWRITE_HEADER_BYTES);
      const kept = type === TYPE_ENTRY ? entryBytesKept : payloadLength;
      this.#appendLine(FULL_RECORD, kept, bytes.subarray(at, at + HEADER_BYTES + kept));
    }
    this.#hasMark ||= type === TYPE_MARK;
    this.#lastLsn = header.lsn;
    this.#last.set(partition, header);
  }

  #isPlainContinuation({ type, flags, partition, index, epoch, lsn, previousLsn }: RecordHeader): boolean {
    const previous = this.#last.get(partition);
    if (previous === undefined || type !== TYPE_ENTRY || flags !== 0 || partition >= SKIP) return false;
    const isNext = lsn === this.#lastLsn + 1 && previousLsn === previous.lsn;
    return isNext && index === previous.index + 1 && epoch === previous.epoch;
  }

  #appendLine(first: number, second: number, rest: Uint8Array): void {
    const at = this.#end;
    this.#end += LINE_BYTES + rest.length;
    if (this.#end > this.#out.bytes.length) {
      const larger = new Uint8Array(2 * this.#end);
      larger.set(this.#out.bytes);
      this.#out = byteView(larger);
    }
    this.#out.view.setUint32(at, first, true);
    this.#out.view.setUint32(at + 4, second, true);
    if (rest.length > 0) this.#out.bytes.set(rest, at + LINE_BYTES);
  }
}

/** Whether bytes are a whole summary of this build, of the segment with this `seed`, whose file has `fileBytes`. */
export function isSummaryOf(summary: Uint8Array, seed: number, fileBytes: number): boolean {
  if (summary.length < SUMMARY_HEADER_BYTES) return false;
  const { view } = byteView(summary);
  const expected = [MAGIC, crc32c(summary.subarray(8)), VERSION, seed];
  return (
    expected.every((word, at) => view.getUint32(4 * at, true) === word) &&
    view.getUint32(16, true) <= fileBytes
  );
}

/** Yields the pieces that a summary stands for; of entries without their payloads. */
export function* scanSummary(summary: Uint8Array, seed: number): Generator<ScanItem> {
  const source = byteView(summary);
  const last = new Map<number, RecordHeader>();
  let lsn = 0;
  let offset = SEGMENT_HEADER_BYTES;
  for (let at = SUMMARY_HEADER_BYTES; at + LINE_BYTES <= summary.length; ) {
    const first = source.view.getUint32(at, true);
    const second = source.view.getUint32(at + 4, true);
    at += LINE_BYTES;
    if (first === SKIP) {
      offset += second;
      continue;
    }
    const previous = last.get(first);
    const header =
      first === FULL_RECORD
        ? getHeader(source, at, seed, offset)
        : previous && nextEntryHeader(previous, lsn + 1, second);
    // The replay then misses the rest.
    if (!header) return;
    const payload =
      first === FULL_RECORD ? summary.subarray(at + HEADER_BYTES, at + HEADER_BYTES + second) : EMPTY;
    if (first === FULL_RECORD) at += HEADER_BYTES + second;
    yield { kind: 'record', offset, header, intact: true, payload };
    last.set(header.partition, header);
    lsn = header.lsn;
    offset += recordLength(header.payloadLength);
  }
}
