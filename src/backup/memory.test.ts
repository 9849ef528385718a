/** Reads synthetic targets, and measures the memory that stays referenced. Each limit is a fraction of what the data would take. */
import { expect, it, onTestFinished } from 'vitest';
import { MemoryTarget } from '../../test/support/doubles/memory-target.ts';
import { liveBytes } from '../../test/support/garbage.ts';
import { inspect } from '../../test/support/restored-keys.ts';
import { type BackupEntry, type BackupRow, packBackupEntry } from '../wire/protocol/index.ts';
import { LayerWriter } from './capture/layer-writer.ts';
import {
  deletionOf,
  encodeSegment,
  type Image,
  type Manifest,
  manifestName,
  nameSegment,
  newBackupId,
  readBackups,
  type SegmentName,
} from './files/index.ts';
import {
  ArchiveReader,
  findState,
  type ListedFile,
  listChanges,
  type Moment,
  openForWriting,
  type Repository,
  type RestoredState,
  Selection,
} from './index.ts';

const MIB = 1024 * 1024;
const START = Date.UTC(2027, 0, 1);
const NO_IMAGE: Image = { layers: [], startIndex: 0 };

type Entry = Pick<BackupEntry, 'kind' | 'links' | 'rows'>;

function put(key: string, value: string): BackupRow {
  return { ...deletionOf(`\0${key}`), kind: 'put', value: Buffer.from(value) };
}

function write(row: BackupRow): Entry {
  return { kind: 'write', links: [], rows: [row] };
}

function segmentName(sequence: number): string {
  return nameSegment(START + 1_000 * sequence, sequence, '00000000', '00000000').name;
}

async function openTarget(): Promise<Repository> {
  return (await openForWriting(new MemoryTarget(), null, 'cluster')).repository;
}

async function storeManifest(
  repository: Repository,
  images: readonly Image[],
  time = START,
  anchor = segmentName(0),
): Promise<void> {
  const cut = images.map(() => ({ index: 0, patches: '' }));
  const copy = { id: newBackupId(time), clusterId: 'cluster', fullAt: time, isFull: true, images };
  const manifest: Manifest = {
    ...copy,
    time,
    cut,
    log: [],
    anchor,
    keys: 0,
    addedBytes: 0,
    settings: null,
  };
  await repository.writeJson(manifestName(manifest.id), manifest);
}

/** Stores an empty backup of two partitions, and `count` segments after it. `partsOf` returns the entries of each partition. */
async function storeArchive(
  count: number,
  partsOf: (sequence: number) => readonly [Entry[], Entry[]],
  untilOf = (sequence: number): number => START + 1_000 * sequence,
): Promise<Repository> {
  const repository = await openTarget();
  await storeManifest(repository, [NO_IMAGE, NO_IMAGE]);
  const indexes = [0, 0];
  for (let sequence = 0; sequence <= count; sequence++) {
    const timestamp = START + 1_000 * sequence - 500;
    const parts = (sequence === 0 ? [[], []] : partsOf(sequence)).map((entries, partition) => {
      const after = indexes[partition]!;
      const packed = entries.map((entry, at) => {
        const index = after + at + 1;
        return packBackupEntry({
          ...entry,
          index,
          timestamp,
          rows: entry.rows.map((row) => ({ ...row, version: index })),
        });
      });
      indexes[partition] = after + entries.length;
      return { after, through: after + entries.length, entries: Buffer.concat(packed) };
    });
    const previous = sequence === 0 ? null : segmentName(sequence - 1);
    const segment = {
      previous,
      until: untilOf(sequence),
      parts,
      logAheadMs: {},
      hasRecords: true,
      hasAdds: true,
    };
    await repository.write(segmentName(sequence), encodeSegment(segment));
  }
  return repository;
}

/** Loads a state, and resolves with its values and the most memory that it holds when it yields them. */
async function restore(
  repository: Repository,
  moment: Moment = {},
  isSalvage = false,
): Promise<{ state: RestoredState; values: string[]; bytes: number }> {
  const before = await liveBytes();
  const options = { selection: new Selection(), sortBytes: MIB, isSalvage };
  const { state } = await findState(await inspect(repository), moment, options, async () => {});
  onTestFinished(() => state.close());
  const values: string[] = [];
  let bytes = 0;
  for await (const rows of state.rows(0)) {
    for (const { value } of rows) values.push(Buffer.from(value.subarray(0, 10)).toString().trim());
    bytes = Math.max(bytes, (await liveBytes()) - before);
  }
  return { state, values, bytes };
}

/** Returns the entries of 2,000 transactions in each segment. Partition 1 logs its parts a segment later. */
function transactionsOf(sequence: number): [Entry[], Entry[]] {
  const count = 2_000;
  const vote = (index: number) => ({ partition: 1, index: Math.max(0, index - 2 * count), writes: true });
  const numbers = Array.from({ length: count }, (_, at) => (sequence - 1) * count + at + 1);
  // The first segments have only the entries to which the later ones link.
  const plain = numbers.map(() => write(put('a', String(sequence))));
  const commits = numbers.map(
    (index): Entry => ({ kind: 'commit', links: [vote(index)], rows: [put('a', String(sequence))] }),
  );
  const finishes = numbers.map((index): Entry => {
    const commit = { partition: 0, index: index - count, writes: true };
    return { kind: 'finish', links: [vote(commit.index), commit], rows: [] };
  });
  return [sequence <= 2 ? plain : commits, sequence <= 3 ? plain : finishes];
}

it.each([
  ['the latest state', {}, '100'],
  ['a moment', { until: START + 90_000 }, '90'],
])('restores %s of a large key that was overwritten very often', async (_, moment, value) => {
  const repository = await storeArchive(100, (sequence) => [
    Array.from({ length: 5 }, () => write(put('a', String(sequence).padEnd(200_000)))),
    [],
  ]);
  const { values, bytes } = await restore(repository, moment);
  expect(values).toEqual([value]);
  expect(bytes).toBeLessThan(6 * MIB);
});

it('keeps nothing of the transactions that later segments complete, and knows the incomplete ones', async () => {
  const repository = await storeArchive(60, transactionsOf);
  const { state, values, bytes } = await restore(repository);
  expect([values, state.time]).toEqual([['59'], START + 59_500]);
  expect(bytes).toBeLessThan(6 * MIB);
  const inspection = await inspect(repository);
  await inspection.check(inspection.catalog.segments);
  expect(inspection.periods).toEqual([{ from: START, until: START + 59_500 }]);
});

it('keeps nothing of the transactions after the gap of a salvage', async () => {
  const repository = await storeArchive(60, transactionsOf);
  await repository.target.put(segmentName(5), Buffer.from('damaged'));
  const { values, bytes } = await restore(repository, {}, true);
  expect(values).toEqual(['60']);
  expect(bytes).toBeLessThan(6 * MIB);
});

it('decodes only a part of each chunk of an image with many layers', async () => {
  const repository = await openTarget();
  let [image, files] = [NO_IMAGE, 0];
  for (let age = 0; age < 6; age++) {
    const layer = new LayerWriter({ repository, newFileName: () => `data/${newBackupId(START)}/${++files}` });
    for (let key = 100_000; key < 130_000; key++) layer.add(put(String(key), String(age)));
    await layer.flush();
    image = { ...image, layers: layer.addedTo(image) };
  }
  await storeManifest(repository, [image]);
  const { state } = await findState(
    await inspect(repository),
    {},
    { selection: new Selection() },
    async () => {},
  );
  onTestFinished(() => state.close());
  const before = await liveBytes();
  const batches = state.rows(0);
  let count = (await batches.next()).value.length;
  // The chunks have 6.2 MiB.
  expect((await liveBytes()) - before).toBeLessThan(12 * MIB);
  for await (const rows of batches) count += rows.filter(({ value }) => String(value) === '5').length;
  expect(count).toBe(30_000);
});

it('holds the chunks that many manifests name only once', async () => {
  const repository = await openTarget();
  const file = { name: `data/${newBackupId(START)}/1.rows`, bytes: 1 };
  const image = { layers: [[{ rows: file, keys: file, count: 1, first: 'a', last: 'b' }]], startIndex: 0 };
  for (const time of [START, START + 1_000]) await storeManifest(repository, [image], time);
  const { backups } = await readBackups(repository);
  expect(backups.map(({ images }) => images)).toEqual([[image], [image]]);
  expect(new Set(backups.map(({ images }) => images[0]!.layers[0]![0])).size).toBe(1);
});

it('holds back a limited size of changes with long keys while the archive does not advance', async () => {
  const long = (key: number): Entry => write(put(String(key).padEnd(4_096), ''));
  const repository = await storeArchive(
    20,
    () => [Array.from({ length: 1_000 }, (_, key) => long(key)), []],
    () => START,
  );
  const batches = await Array.fromAsync(
    listChanges(new ArchiveReader(await inspect(repository)), {}),
    ({ length }) => length,
  );
  expect(batches.reduce((sum, count) => sum + count)).toBe(20_000);
  expect(batches.at(-1)! * 4_096).toBeLessThan(24 * MIB);
});

/** So many segments make the fixed memory, and the error of a measurement, a few bytes for each. */
const OLD_SEGMENTS = 50_000;

/**
 * Stores 100 idle segments, and 50 backups of an older chain whose `OLD_SEGMENTS` are listed but cannot be read. As in
 * S3's listings, their names are slices of longer strings.
 */
async function storeLongArchive(): Promise<Repository> {
  const repository = await storeArchive(100, () => [[], []]);
  const oldSegment = (sequence: number): SegmentName =>
    nameSegment(START - 1_000 * (OLD_SEGMENTS + 10 - sequence), sequence, '11111111', '11111111');
  for (let sequence = 0; sequence < OLD_SEGMENTS; sequence += OLD_SEGMENTS / 50) {
    const { name, until } = oldSegment(sequence);
    await storeManifest(repository, [NO_IMAGE, NO_IMAGE], until, name);
  }
  const { target } = repository;
  const list = target.list.bind(target);
  target.list = async (folder: string): Promise<ListedFile[]> => {
    const old = Array.from({ length: folder === 'archive/' ? OLD_SEGMENTS : 0 }, (_, sequence) => {
      const { name } = oldSegment(sequence);
      return { name: Buffer.from(name.padStart(300)).toString().slice(-name.length), bytes: 100 };
    });
    return [...old, ...(await list(folder))];
  };
  return repository;
}

it.each([
  ['the latest state', {}],
  ['a moment', { until: START + 5_000 }],
])('holds little for each segment that a restore of %s does not read', async (_, moment) => {
  const repository = await storeLongArchive();
  const before = await liveBytes();
  const { state } = await findState(
    await inspect(repository),
    moment,
    { selection: new Selection() },
    async () => {},
  );
  onTestFinished(() => state.close());
  expect(((await liveBytes()) - before) / OLD_SEGMENTS).toBeLessThan(220);
  expect(state.point.backup.time).toBe(START);
});

it('holds little for each segment outside the period whose changes are listed', async () => {
  const repository = await storeLongArchive();
  const before = await liveBytes();
  const reader = new ArchiveReader(await inspect(repository));
  const batches = reader.read({ from: START + 99_000, until: START + 100_000 }, () => true);
  await batches.next();
  expect(((await liveBytes()) - before) / OLD_SEGMENTS).toBeLessThan(220);
  await Array.fromAsync(batches);
  expect(reader.damage).toEqual([]);
});

it('holds no list of segments for each backup once it knows the restorable periods', async () => {
  const repository = await storeLongArchive();
  const before = await liveBytes();
  const inspection = await inspect(repository);
  expect(inspection.periods).toHaveLength(2);
  expect(((await liveBytes()) - before) / OLD_SEGMENTS).toBeLessThan(220);
  expect(inspection.nearestBefore(START - 1)).toEqual({ time: START - 11_000, backup: null });
});

it('holds a few hundred bytes for each segment that has been read', async () => {
  const count = 8_000;
  const repository = await storeArchive(count, () => [[], []]);
  const before = await liveBytes();
  const inspection = await inspect(repository);
  await inspection.check(inspection.catalog.segments);
  expect(((await liveBytes()) - before) / count).toBeLessThan(400);
  expect(inspection.periods).toEqual([{ from: START, until: START + 1_000 * count }]);
});
