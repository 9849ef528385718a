/** The repair of a store in which version 0.1.0 left old versions above newer ones: n1's in test/golden/stale-versions. */
import { cpSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { Level } from 'level';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { NodeDisk } from '../../src/disk/node-disk.ts';
import { decodeChecked, encodeChecked, StoreFiles, tableName } from '../../src/disk/tables/index.ts';
import { decodeValue, rowKey, storeKey, TABLE_VALUES, userKey } from '../../src/node/core/state/layout.ts';
import { type LevelStore, type LevelStoreOptions, openLevelStore } from '../../src/node/store/index.ts';
import { call, temporaryDirectory } from '../contract/callbacks.ts';
import { goldenDirectory, unpackGolden } from '../support/golden.ts';

const GOLDEN = goldenDirectory('stale-versions');
const KEYS = GOLDEN.entries.map(({ key }) => key).filter((key) => key.includes('/3-key'));
/**
 * The results of 0.1.0 for a stale value, a stale deletion, a lost deletion, a split value, a split deletion.
 */
const UNREPAIRED = ['old', null, 'old', 'new', null];
/** A lost deletion has left no trace in this store. Only a scrub finds it: test/crash/stale-versions.test.ts. */
const REPAIRED = ['new', 'new', 'old', 'new', null];
const ALL = { from: Buffer.of(), to: Buffer.of(255), bytesMax: 1e9 };

type RawLevel = Level<Buffer, Buffer> & { compactRange(from: Buffer, to: Buffer): Promise<void> };

class Directory {
  readonly root: string;
  readonly store: string;
  #generation = 0;

  private constructor(root: string) {
    this.root = root;
    this.store = join(root, 'n1/store');
  }

  static async unpack(): Promise<Directory> {
    const { path, remove } = temporaryDirectory();
    onTestFinished(remove);
    await unpackGolden(GOLDEN, path);
    const directory = new Directory(path);
    const { tables } = decodeChecked(readFileSync(join(directory.store, 'CHECKED')));
    directory.#generation = tables[0]!.smallest.readUInt32BE(4);
    return directory;
  }

  keyOf(key: string): Buffer {
    return storeKey(0, this.#generation, TABLE_VALUES, userKey('', Buffer.from(key)));
  }

  /** Decodes the values of the five keys from the results of `get`. */
  async values(get: (key: Buffer) => Promise<Uint8Array | undefined> | Uint8Array | undefined) {
    const read = async (key: Buffer): Promise<string | null> => {
      const row = await get(key);
      return row === undefined ? null : Buffer.from(decodeValue(rowKey(key), row).value).toString();
    };
    return Promise.all(KEYS.map((key) => read(this.keyOf(key))));
  }

  /** Opens the store, and resolves with the findings of the check and the results of gets and a page. */
  async open(options: Partial<LevelStoreOptions> = {}) {
    const place = { disk: new NodeDisk(this.root), path: 'n1/store' };
    const store: LevelStore = await openLevelStore(this.store, { ...place, ...options });
    const { rows } = await store.page(ALL);
    const gets = await this.values((key) => store.getSync(key));
    const page = await this.values((key) => rows.find((row) => key.equals(row.key))?.value);
    await call((done) => store.close(done));
    return { repair: store.checked.repair, gets, page };
  }

  /**
   * Lets LevelDB alone compact the table before each split key, and then everything. Resolves with the values
   * that it reads.
   */
  async compact(): Promise<(string | null)[]> {
    const level = new Level(this.store, {
      keyEncoding: 'buffer',
      valueEncoding: 'buffer',
    }) as unknown as RawLevel;
    await level.open();
    for (const key of KEYS.slice(3).reverse()) {
      const anchor = this.keyOf(key.replace(/3-key.*/, '1-anchor'));
      await level.compactRange(anchor, anchor);
    }
    await level.compactRange(ALL.from, ALL.to);
    return this.values((key) => level.get(key)).finally(() => level.close());
  }
}

describe('a store of version 0.1.0', () => {
  it.each([
    ['151c5b3', false],
    ['642f510, which kept no list of checked tables', true],
  ])('is repaired once, when it comes from %s', async (_, hasNoList) => {
    const directory = await Directory.unpack();
    if (hasNoList) rmSync(join(directory.store, 'CHECKED'));
    const right = { gets: REPAIRED, page: REPAIRED };
    expect(await directory.open()).toMatchObject({ repair: { staleKeys: 2, splitKeys: 2 }, ...right });
    expect(await directory.open()).toEqual({ repair: null, ...right });
  });

  it('stays right through later compactions, which would lose a split deletion', async () => {
    const unrepaired = await Directory.unpack();
    expect((await unrepaired.compact()).at(-1)).toBe('old');
    const repaired = await Directory.unpack();
    await repaired.open();
    expect(await repaired.compact()).toEqual(REPAIRED);
  });

  it('is repaired in several tables if the copies exceed one', async () => {
    const directory = await Directory.unpack();
    const found = await directory.open({ tableBytesMax: 1 });
    expect(found).toMatchObject({ repair: { staleKeys: 2, splitKeys: 2 }, gets: REPAIRED });
    expect(await directory.compact()).toEqual(REPAIRED);
  });

  it('is repaired in the same opening as a damaged table', async () => {
    const directory = await Directory.unpack();
    const [table] = decodeChecked(readFileSync(join(directory.store, 'CHECKED'))).tables;
    const path = join(directory.store, tableName(table!));
    // Without its footer, a table is rebuilt with all its rows.
    writeFileSync(path, readFileSync(path).fill(0, table!.bytes - 8));
    const found = await directory.open({ repairsDamage: true });
    expect(found).toMatchObject({ repair: { staleKeys: 2, splitKeys: 2 }, gets: REPAIRED });
    expect(await directory.compact()).toEqual(REPAIRED);
  });

  it('is repaired after a crash at any step of the repair', async () => {
    const directory = await Directory.unpack();
    const copies: string[] = [];
    const { replace } = StoreFiles.prototype;
    const spy = vi.spyOn(StoreFiles.prototype, 'replace').mockImplementation(function (
      this: StoreFiles,
      ...given
    ) {
      copies.push(join(directory.root, `crash-${copies.length}`));
      // Later steps run beside LevelDB, whose compactions could tear the copy.
      if (copies.length <= 3) cpSync(directory.store, copies.at(-1)!, { recursive: true });
      return replace.apply(this, given).then(() => {
        if (given[0] === 'CURRENT')
          cpSync(directory.store, join(directory.root, 'crash-last'), { recursive: true });
      });
    });
    await directory.open().finally(() => spy.mockRestore());
    for (const copy of [...copies.slice(0, 3), join(directory.root, 'crash-last')]) {
      rmSync(directory.store, { recursive: true });
      cpSync(copy, directory.store, { recursive: true });
      expect((await directory.open()).gets, copy).toEqual(REPAIRED);
      expect(await directory.compact(), copy).toEqual(REPAIRED);
    }
  });

  it('is checked again after an earlier build has had it', async () => {
    const directory = await Directory.unpack();
    await directory.open();
    const level = new Level(directory.store);
    await level.open().then(() => level.close());
    expect(await directory.open()).toMatchObject({ repair: { staleKeys: 0, splitKeys: 0 }, gets: REPAIRED });
  });

  it('shows a misplaced version to pages, and so to scrubs, exactly as it does to gets', async () => {
    const directory = await Directory.unpack();
    const path = join(directory.store, 'CHECKED');
    writeFileSync(path, await encodeChecked({ ...decodeChecked(readFileSync(path)), ordered: true }));
    expect(await directory.open()).toEqual({ repair: null, gets: UNREPAIRED, page: UNREPAIRED });
  });
});
