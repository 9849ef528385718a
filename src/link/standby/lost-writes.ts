/** Reads the writes of a former primary that its successor lacks. */

import { pause, splitName } from '../../backup/index.ts';
import { RingkeepError } from '../../common/errors.ts';
import { hasPassed, type LinkPosition } from '../../common/link-position.ts';
import { type BackupRow, EXPIRED } from '../../wire/protocol/index.ts';
import {
  checkMarks,
  isCopied,
  isRecord,
  LogSource,
  type Member,
  READS_AT_A_TIME,
  type Row,
  readRow,
} from '../stream/index.ts';

const POLL_MS = 20;
/** The reading fails when it has made no progress for this long. */
const STALL_MS = 30_000;

/** A write that a promotion has lost. */
export interface LostWrite {
  readonly keyspace: string;
  readonly key: Uint8Array;
  /** Null for a deletion. */
  readonly value: Uint8Array | null;
  readonly codec: number;
  /** In Unix ms. 0 means never. */
  readonly expiresAt: number;
}

/**
 * Yields the rows after the position of a promotion, up to `ends`, in their order and a few at a time.
 * @throws HistoryLostError
 */
export async function* lostRows(
  former: Member,
  promoted: LinkPosition,
  ends: readonly number[],
  signal: AbortSignal,
): AsyncGenerator<BackupRow[]> {
  await checkMarks(former, promoted.marks, signal);
  const logs = new LogSource(former, promoted, { records: true });
  const indexes = [...promoted.indexes];
  for (let movedAt = performance.now(); !hasPassed({ indexes }, ends); ) {
    const units = await logs.poll(signal);
    const rows = units.flatMap((unit) =>
      unit.index <= (ends[unit.partition] ?? 0) ? unit.rows.filter(isCopied) : [],
    );
    for (let at = 0; at < rows.length; at += READS_AT_A_TIME) yield rows.slice(at, at + READS_AT_A_TIME);
    for (const { partition, index } of units) {
      if (index !== indexes[partition]) movedAt = performance.now();
      indexes[partition] = index;
    }
    if (performance.now() - movedAt > STALL_MS)
      throw new RingkeepError('UNAVAILABLE', `the lost writes cannot be read now: ${logs.waitingFor}`);
    if (!logs.hasBacklog) await pause(POLL_MS, signal);
  }
}

/**
 * Converts rows to lost writes. The log has no value for a touch, so it becomes a put of the key's last value. If the key was
 * written or deleted later, that write follows.
 */
export async function* toLostWrites(
  former: Member,
  batches: AsyncIterable<BackupRow[]>,
  signal: AbortSignal,
): AsyncGenerator<LostWrite> {
  const resolve = async (row: BackupRow): Promise<Row[]> => {
    // Nobody has asked for this deletion, and the new primary may have renewed the value.
    if (row.fingerprint === EXPIRED) return [];
    if (isRecord(row)) return [];
    if (row.kind !== 'touch') return [row];
    const last = await readRow(former.context, row.name, signal);
    return last.kind === 'put' ? [{ ...last, expiresAt: row.expiresAt }] : [];
  };
  for await (const rows of batches)
    for (const { kind, name, value, codec, expiresAt } of (await Promise.all(rows.map(resolve))).flat())
      yield { ...splitName(name), value: kind === 'put' ? value : null, codec, expiresAt };
}
