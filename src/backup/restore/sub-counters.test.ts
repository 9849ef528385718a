/** Tests which increments of sub-counters a restore adds, whatever the order in which it reads the partitions. */
import { expect, it } from 'vitest';
import { type BackupEntry, type BackupRow, nameCounterSet } from '../../wire/protocol/index.ts';
import { SubCounters } from './sub-counters.ts';

const COUNTER = '\0visits';
const MINUTE_MS = 60_000;

function row(kind: BackupRow['kind'], name: string, value = ''): BackupRow {
  return { kind, name, value: Buffer.from(value), codec: 0, fingerprint: 0, version: 0, expiresAt: 0 };
}

function add(set: number, delta: number, timestamp = 0): Omit<BackupEntry, 'index'> {
  const rows = [row('add', nameCounterSet(set, Buffer.from(COUNTER)), String(delta))];
  return { kind: 'write', timestamp, links: [], rows };
}

function fold(set: number | null): Omit<BackupEntry, 'index'> {
  const sets = set === null ? [] : [row('delete', nameCounterSet(set, Buffer.from(COUNTER)))];
  return { kind: 'fold', timestamp: 0, links: [], rows: [row('put', COUNTER, '0'), ...sets] };
}

it.each([
  ['adds to the total of the cut', [add(1, 5), add(1, -2)], 2, ['103']],
  ['leaves out what is not included', [add(1, 5), add(1, 1), fold(1)], 1, ['105']],
  ['drops a folded set, also if its increments are read later', [add(1, 5), fold(1), add(1, 1)], 3, []],
  ['keeps the next set, also if it is read earlier', [add(2, 7), fold(1), add(1, 1)], 3, ['7']],
  ['drops all that an older fold may have', [fold(null), add(1, 1, 5), add(2, 7, MINUTE_MS)], 3, ['7']],
])('%s', (_, entries, included, sums) => {
  const subCounters = new SubCounters({ includes: (_partition, index) => index < included });
  subCounters.addTotal(row('add', COUNTER, '100'));
  for (const [index, entry] of entries.entries()) {
    subCounters.addEntry(index, { ...entry, index });
    subCounters.settle();
  }
  expect(subCounters.rows().map(({ value }) => value.toString())).toEqual(sums);
});
