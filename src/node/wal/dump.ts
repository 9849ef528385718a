/**
 * Reads a WAL directory for `ringkeep waldump`. It lists every record in file order, and every byte range
 * that is not a valid record, with its position and the reason. It is read-only and continues past damage.
 * The consequences of damage for a partition are decided in `replay.ts`, not here.
 */
import type { Disk } from '../../disk/disk.ts';
import type { ReplicaMeta } from './contract.ts';
import { decodeMark, decodeMeta, isWellFormed, type MarkLine, rewrittenPayload } from './payloads.ts';
import {
  FLAG_RESET,
  FLAG_REWRITE,
  segmentSeed,
  TYPE_DROP,
  TYPE_ENTRY,
  TYPE_MARK,
  TYPE_META,
  TYPE_TRUNCATE,
} from './record.ts';
import { loadSegment, readDirectory } from './recovery.ts';
import { scanSegment } from './segment.ts';

const TYPES: Readonly<Record<number, string>> = {
  [TYPE_ENTRY]: 'entry',
  [TYPE_TRUNCATE]: 'truncate',
  [TYPE_META]: 'meta',
  [TYPE_DROP]: 'drop',
  [TYPE_MARK]: 'mark',
};

/** One line of a WAL dump. Offsets and lengths are in bytes. */
export type DumpLine =
  | {
      readonly kind: 'manifest';
      readonly salt: string;
      readonly durableLsn: number;
      readonly problem: string | null;
    }
  | { readonly kind: 'segment'; readonly segment: number; readonly baseLsn: number; readonly bytes: number }
  | {
      readonly kind: 'record';
      readonly segment: number;
      readonly offset: number;
      /**
       * The record type: entry, truncate, meta, drop or mark, or the type number if this build does not know
       * it.
       */
      readonly type: string;
      readonly lsn: number;
      readonly durableLsn: number;
      readonly previousLsn: number;
      /** The record's partition. Null for a MARK record, which belongs to no partition. */
      readonly partition: number | null;
      readonly index: number;
      readonly epoch: number;
      readonly payloadBytes: number;
      /**
       * True if the record is a rewrite: a copy of an old entry, appended so that the original's segment can
       * be deleted.
       */
      readonly copy?: boolean;
      readonly reset?: boolean;
      readonly meta?: ReplicaMeta;
      readonly lines?: readonly MarkLine[];
    }
  | {
      readonly kind: 'bad';
      readonly segment: number;
      readonly offset: number;
      readonly length: number;
      readonly reason: string;
    };

/**
 * Yields the contents of the WAL in `directory`. It modifies nothing, so it can inspect a log that is in use,
 * although the end of such a log may appear torn. Throws RingkeepError FORMAT_TOO_NEW, or DiskError if the
 * disk fails.
 */
export function* dumpWal(disk: Disk, directory: string): Generator<DumpLine> {
  const { manifest, problem } = readDirectory(disk, directory, () => new Uint8Array(8));
  const { salt, durableLsn } = manifest;
  yield { kind: 'manifest', salt: Buffer.from(salt).toString('hex'), durableLsn, problem };
  for (const listed of manifest.segments) {
    const { bytes } = loadSegment(disk, directory, salt, listed);
    const segment = listed.number;
    if (bytes === null) {
      yield {
        kind: 'bad',
        segment,
        offset: 0,
        length: 0,
        reason: 'the segment is missing or is not the expected one',
      };
      continue;
    }
    yield { kind: 'segment', segment, baseLsn: listed.baseLsn, bytes: bytes.length };
    for (const item of scanSegment(bytes, segmentSeed(salt, segment))) {
      const { offset } = item;
      if (item.kind === 'bad') {
        yield { kind: 'bad', segment, offset, length: item.length, reason: 'no intact record header' };
        continue;
      }
      const { header, intact, payload } = item;
      const { type, lsn, partition, index, epoch, payloadLength } = header;
      const name = TYPES[type] ?? String(type);
      if (!intact || !isWellFormed(header, payload)) {
        const record = `${name} lsn ${lsn}, partition ${partition}, index ${index}`;
        const reason = intact ? `${record} is malformed` : `payload of ${record} is damaged`;
        yield { kind: 'bad', segment, offset, length: payloadLength, reason };
        continue;
      }
      const isRewrite = type === TYPE_ENTRY && (header.flags & FLAG_REWRITE) !== 0;
      yield {
        kind: 'record',
        segment,
        offset,
        type: name,
        lsn,
        durableLsn: header.durableLsn,
        previousLsn: header.previousLsn,
        partition: type === TYPE_MARK ? null : partition,
        index,
        epoch,
        payloadBytes: isRewrite ? rewrittenPayload(payload).length : payloadLength,
        ...(isRewrite ? { copy: true } : {}),
        ...(type === TYPE_META
          ? { meta: decodeMeta(payload), reset: (header.flags & FLAG_RESET) !== 0 }
          : {}),
        ...(type === TYPE_MARK ? { lines: decodeMark(payload) } : {}),
      };
    }
  }
}
