/** Compares sorted and merged changes with a `Map`, and counts the bytes that merges hold. */
import { randomBytes } from 'node:crypto';
import { statfsSync } from 'node:fs';
import fs from 'node:fs/promises';
import { syncBuiltinESMExports } from 'node:module';
import { tmpdir } from 'node:os';
import * as fc from 'fast-check';
import { expect, it, onTestFinished, vi } from 'vitest';
import { createRandom } from '../../common/random.ts';
import { CODEC_COUNTER } from '../../common/text/text.ts';
import type { BackupRow } from '../../wire/protocol/index.ts';
import { ChangeSorter, type SorterOptions, sourceOf } from './change-sorter.ts';
import { byName, mergeRows, type RowSource } from './rows.ts';
import { TemporaryFile } from './temporary-file.ts';

const MIB = 1024 * 1024;
const KINDS = ['put', 'put', 'delete', 'touch'] as const;

function change(kind: BackupRow['kind'], name: string, version: number, text = `v${version}`): BackupRow {
  const value = Buffer.from(kind === 'put' || kind === 'add' ? text : '');
  return { kind, name, value, version, expiresAt: version, codec: 1, fingerprint: 0 };
}

function describeRow({ name, value, version, expiresAt }: BackupRow): string {
  return `${name}=${Buffer.from(value).toString('latin1', 0, 12)} (${value.length}) ${version} ${expiresAt}`;
}

function applyToMap(changes: readonly BackupRow[]): string[] {
  const rows = new Map<string, BackupRow>();
  for (const row of changes) {
    const before = rows.get(row.name);
    if (row.kind === 'put') rows.set(row.name, row);
    else if (row.kind === 'delete') rows.delete(row.name);
    else if (before) rows.set(row.name, { ...before, version: row.version, expiresAt: row.expiresAt });
  }
  return [...rows.keys()].sort().map((name) => describeRow(rows.get(name)!));
}

async function merge(sources: readonly RowSource[]): Promise<string[]> {
  const merged: string[] = [];
  for await (const rows of mergeRows(sources)) merged.push(...rows.map(describeRow));
  return merged;
}

function openSorter(bytesMax: number, isIncluded?: SorterOptions['isIncluded']): ChangeSorter {
  const sorter = new ChangeSorter({ bytesMax, isIncluded });
  onTestFinished(() => sorter.close());
  return sorter;
}

/** Records the most bytes that readers of temporary files hold together, and the most files that are open. */
function watchTemporaryFiles(): { heldBytes: number; files: number } {
  const peak = { heldBytes: 0, files: 0 };
  const open = new Set<TemporaryFile>();
  let heldBytes = 0;
  const { append, read, close } = TemporaryFile.prototype;
  const spies = [
    vi.spyOn(TemporaryFile.prototype, 'read').mockImplementation(async function* (
      this: TemporaryFile,
      ...range
    ) {
      for await (const block of read.apply(this, range)) {
        heldBytes += block.buffer.byteLength;
        peak.heldBytes = Math.max(peak.heldBytes, heldBytes);
        yield block;
        heldBytes -= block.buffer.byteLength;
      }
    }),
    vi.spyOn(TemporaryFile.prototype, 'append').mockImplementation(function (this: TemporaryFile, content) {
      peak.files = Math.max(peak.files, open.add(this).size);
      return append.call(this, content);
    }),
    vi.spyOn(TemporaryFile.prototype, 'close').mockImplementation(function (this: TemporaryFile) {
      open.delete(this);
      return close.call(this);
    }),
  ];
  onTestFinished(() => {
    for (const spy of spies) spy.mockRestore();
  });
  return peak;
}

it('merges sources like a Map, wherever their batches end', async () => {
  const batch = fc.record({ size: fc.integer({ min: 1, max: 5 }), startsEmpty: fc.boolean() });
  const rows = fc.array(fc.tuple(fc.nat(6), fc.constantFrom(...KINDS)));
  const property = fc.property(fc.array(fc.tuple(rows, batch), { maxLength: 5 }), async (specs) => {
    const layers = specs.map(([keys], age) =>
      keys.map(([key, kind], at) => change(kind, `k${key}`, 100 * age + at)).sort(byName),
    );
    const sources = layers.map(async function* (layer, age) {
      const { size, startsEmpty } = specs[age]![1];
      if (startsEmpty) yield [];
      for (let at = 0; at < layer.length; at += size) yield layer.slice(at, at + size);
    });
    expect(await merge(sources)).toEqual(applyToMap(layers.flat()));
  });
  await fc.assert(property, { numRuns: 300 });
});

it('adds sub-counters to a counter, and to no other value', async () => {
  const counter = (kind: 'put' | 'add', name: string, text: string): BackupRow => ({
    ...change(kind, name, 1, text),
    codec: CODEC_COUNTER,
  });
  const base = [counter('put', 'a', '9007199254740993'), change('put', 'b', 1)];
  const sums = ['a', 'b', 'c'].map((name) => counter('add', name, '-2'));
  const values: string[] = [];
  for await (const rows of mergeRows([sourceOf(base), sourceOf(sums)]))
    values.push(...rows.map(({ kind, value }) => `${kind} ${value}`));
  expect(values).toEqual(['put 9007199254740991', 'put v1', 'put -2']);
});

it.each([20_000, 600_000, Number.POSITIVE_INFINITY])('sorts like a Map in %d bytes', async (bytesMax) => {
  const random = createRandom(bytesMax % 2 ** 32 || 1);
  // As in a restore, it becomes known only later whether a change is included.
  let known = 0;
  const isIncluded = ({ version }: BackupRow): boolean =>
    version <= known && (version < 1_500 || version % 7 === 0);
  const sorter = openSorter(bytesMax, isIncluded);
  const base = Array.from({ length: 200 }, (_, key) => change('put', `k${2 * key}`, 0)).sort(byName);
  const added: BackupRow[][] = [[], []];
  for (let version = 1; version <= 2_000; version++) {
    const name = `k${random.integer(random.integer(3) === 0 ? 3 : 400)}`;
    const row = change(KINDS[random.integer(4)]!, name, version, `v${version}`.padEnd(random.integer(3_000)));
    const partition = random.integer(2);
    added[partition]!.push(row);
    sorter.add(partition, row);
    if (random.integer(50) === 0) known = version;
    await sorter.spillIfFull();
  }
  known = Number.POSITIVE_INFINITY;
  await sorter.finish();
  for (const [partition, changes] of added.entries()) {
    const sources = sorter.sources(partition);
    expect(sources.length > 1).toBe(Number.isFinite(bytesMax));
    expect(await merge([sourceOf(base), ...sources])).toEqual(
      applyToMap([...base, ...changes.filter(isIncluded)]),
    );
  }
});

it.each([
  ['one key that is overwritten', 600, () => 'hot', 100_000, true],
  ['one key whose changes are not yet known to be included', 600, () => 'hot', 100_000, false],
  ['many keys', 60_000, (at: number) => `k${(at * 7_919) % 60_000}`, 500, true],
  ['long keys', 10_000, (at: number) => `${at % 97}:${at}`.padEnd(4_096), 2, true],
  ['large values that compress well', 80, (at: number) => `k${at % 31}`, 600_000, true],
])('merges within its budget: %s', async (_, count, nameOf, valueBytes, isKnownAtOnce) => {
  const peak = watchTemporaryFiles();
  let isKnown = isKnownAtOnce;
  const sorter = openSorter(MIB, () => isKnown);
  const versions = new Map<string, number>();
  for (let version = 0; version < count; version++) {
    sorter.add(0, change('put', nameOf(version), version, 'x'.repeat(valueBytes)));
    versions.set(nameOf(version), version);
    await sorter.spillIfFull();
  }
  isKnown = true;
  await sorter.finish();
  for await (const rows of mergeRows(sorter.sources(0)))
    for (const { name, version } of rows) if (versions.get(name) === version) versions.delete(name);
  expect(versions.size).toBe(0);
  expect(sorter.spills).toBeGreaterThan(30);
  expect(peak.heldBytes).toBeGreaterThan(0);
  expect(peak.heldBytes).toBeLessThan(1.5 * MIB);
  expect(peak.files).toBeLessThanOrEqual(Math.log2(sorter.spills) + 1);
});

it('keeps no buffer from which a value has come, nor a slab of the Buffer pool', async () => {
  const sorter = openSorter(MIB);
  for (let at = 0; at < 1_000; at++) {
    sorter.add(0, { ...change('put', `k${at}`, 1), value: Buffer.alloc(10_000).subarray(0, 10) });
    Buffer.allocUnsafe(4_000);
  }
  const buffers = new Set<ArrayBufferLike>();
  for await (const rows of mergeRows(sorter.sources(0)))
    for (const { value } of rows) buffers.add(value.buffer);
  expect([...buffers].map(({ byteLength }) => byteLength)).toEqual([32 * 1024]);
});

it('keeps the order of the changes of callers that spill at the same time', async () => {
  const sorter = openSorter(2_000);
  const groups = [0, 1, 2, 3];
  await Promise.all(
    groups.map(async (group) => {
      for (let version = 1; version <= 50; version++) {
        sorter.add(group, change('put', 'a', version));
        await sorter.spillIfFull();
      }
    }),
  );
  await sorter.finish();
  for (const group of groups) expect(await merge(sorter.sources(group))).toEqual(['a=v50 (3) 50 50']);
});

it('tells which share of the free space its file takes', async () => {
  const sorter = openSorter(1);
  expect(await sorter.diskShare()).toBe(0);
  sorter.add(0, { ...change('put', 'a', 1), value: randomBytes(1_000_000) });
  await sorter.spillIfFull();
  const { bavail, bsize } = statfsSync(tmpdir());
  // Other tests use the same disk, so only the magnitude is certain.
  expect(Math.log10((await sorter.diskShare()) * bavail * bsize)).toBeCloseTo(6, 0);
});

it('keeps to its share of the free space while it merges', async () => {
  const diskBytes = 4 * MIB;
  const append = vi.spyOn(TemporaryFile.prototype, 'append');
  const usedBytes = (): number =>
    [...new Set(append.mock.contexts as TemporaryFile[])].reduce((sum, { bytes }) => sum + bytes, 0);
  const statfs = vi.spyOn(fs, 'statfs');
  statfs.mockImplementation(async () => ({ bavail: diskBytes - usedBytes(), bsize: 1 }) as never);
  syncBuiltinESMExports();
  const sorter = new ChangeSorter({ bytesMax: 1, diskShareMax: 0.25 });
  onTestFinished(() => {
    append.mockRestore();
    statfs.mockRestore();
    syncBuiltinESMExports();
    return sorter.close();
  });
  const spill = (name: string): Promise<void> => {
    sorter.add(0, { ...change('put', name, 1), value: randomBytes(400_000) });
    return sorter.spillIfFull();
  };
  await spill('a');
  // Both runs fit, but not together with the result of their merge.
  await expect(spill('b')).rejects.toThrow('too little free space');
  expect(usedBytes()).toBeGreaterThan(800_000);
  expect(usedBytes()).toBeLessThanOrEqual(diskBytes / 4);
});
