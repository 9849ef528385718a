/**
 * Tests which data the open views of the real store retain, and which views end when they retain too much.
 */
import { randomBytes } from 'node:crypto';
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { Level } from 'level';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { NodeDisk } from '../../src/disk/node-disk.ts';
import { OpenFile } from '../../src/disk/tables/index.ts';
import {
  type LevelStore,
  type LevelStoreOptions,
  openLevelStore,
  type Page,
  type StoreView,
  type ViewScope,
} from '../../src/node/store/index.ts';
import { call, temporaryDirectory } from '../contract/callbacks.ts';
import { soon } from '../support/wait.ts';

const MIB = 1024 * 1024;
const ROWS = 20;
const rangeOf = (prefix: string) => ({ from: Buffer.from(prefix), to: Buffer.from(`${prefix}~`) });

/** A store in which each round replaces the 2 MiB of rows under a prefix. */
class Fixture {
  readonly store: LevelStore;
  readonly folder: string;
  readonly #level: { compactRange(from: Buffer, to: Buffer): Promise<void> };

  private constructor(store: LevelStore, level: unknown, folder: string) {
    this.folder = folder;
    this.store = store;
    this.#level = level as never;
  }

  static async open(options: Partial<LevelStoreOptions> = {}): Promise<Fixture> {
    const { path, remove } = temporaryDirectory();
    const opened = vi.spyOn(Level.prototype, 'open');
    const place = { disk: new NodeDisk(path), path: 'store', tableBytesMax: MIB };
    const store = await openLevelStore(join(path, 'store'), { ...place, ...options });
    const [level] = opened.mock.contexts;
    opened.mockRestore();
    onTestFinished(() => call<void>((done) => store.close(done)).finally(remove));
    return new Fixture(store, level, join(path, 'store'));
  }

  /** Writes rows whose first byte is the number of the round. */
  write(prefix: string, round: number): Promise<void> {
    const batch = Array.from({ length: ROWS }, (_, at) => ({
      key: Buffer.from(`${prefix}${at}`),
      value: randomBytes((2 * MIB) / ROWS - 1_000).fill(round, 0, 1),
    }));
    return call((done) => this.store.write(batch, done));
  }

  sync(): Promise<void> {
    return call((done) => this.store.sync(done));
  }

  /** Writes a round and compacts it, which replaces all tables of the prefix. */
  async replace(prefix: string, round: number): Promise<void> {
    await this.write(prefix, round);
    const { from, to } = rangeOf(prefix);
    await this.#level.compactRange(from, to);
    await this.sync();
  }

  view(prefix: string, purpose: ViewScope['purpose'] = 'readView'): Promise<StoreView> {
    return call((done) => this.store.openView(done, { range: rangeOf(prefix), purpose }));
  }

  /** Opens one view after each of several rounds, and replaces the last round too. */
  async viewsOfRounds(purposes: readonly ViewScope['purpose'][]): Promise<StoreView[]> {
    const views: StoreView[] = [];
    for (const [round, purpose] of purposes.entries()) {
      await this.replace('a', round);
      views.push(await this.view('a', purpose));
    }
    await this.replace('a', purposes.length);
    return views;
  }
}

/** Resolves with the round that all rows of a view are from, or with the code of the read's error. */
function roundIn(view: StoreView, prefix = 'a'): Promise<unknown> {
  return call<Page>((done) => view.read({ ...rangeOf(prefix), bytesMax: 1e9 }, done)).then(
    ({ rows }) => {
      const rounds = rows.map(({ value }) => value[0]);
      expect(rounds).toEqual(Array(ROWS).fill(rounds[0]));
      return rounds[0];
    },
    (error: NodeJS.ErrnoException) => error.code,
  );
}

const mebibytes = (bytes: number): number => Math.round(bytes / MIB);
const roundsIn = (views: readonly StoreView[]) => Promise.all(views.map((view) => roundIn(view)));

describe('an open view', () => {
  it('retains only the tables that it was opened with, however often they are replaced', async () => {
    const fixture = await Fixture.open();
    await fixture.replace('a', 0);
    const view = await fixture.view('a');
    expect(fixture.store.stats()).toMatchObject({ views: 1, viewDiskBytes: 0, viewMemoryBytes: 0 });
    for (let round = 1; round <= 10; round++) await fixture.replace('a', round);
    const { tableBytes, viewDiskBytes, oldestViewMs } = fixture.store.stats();
    expect([mebibytes(tableBytes), mebibytes(viewDiskBytes)]).toEqual([2, 2]);
    expect(oldestViewMs).toBeGreaterThan(0);
    expect(await roundIn(view)).toBe(0);
    view.close();
    expect(fixture.store.stats()).toMatchObject({ views: 0, viewDiskBytes: 0, oldestViewMs: 0 });
  });

  it.each(['closed', 'revoked'])(
    'gives its files back when it is %s, after a read in progress',
    async (end) => {
      const space = { freeBytes: 100 * MIB, reserveBytes: 0 };
      const fixture = await Fixture.open({ diskSpace: () => space });
      const [view] = await fixture.viewsOfRounds(['readView']);
      const { viewDiskBytes } = fixture.store.stats();
      const { close } = OpenFile.prototype;
      const closed: { path: string; size: number }[] = [];
      vi.spyOn(OpenFile.prototype, 'close').mockImplementation(function (this: OpenFile) {
        const { nlink, size } = this.stat();
        // The last name of a replaced table is its hard link.
        if (nlink === 1 && this.name.endsWith('.ldb'))
          closed.push({ path: join(fixture.folder, this.name.replace('ldb', 'kept')), size });
        close.call(this);
      });
      onTestFinished(() => void vi.restoreAllMocks());
      const round = roundIn(view!);
      if (end === 'closed') view!.close();
      else space.freeBytes = 0;
      await fixture.sync();
      expect([await round, view!.isRevoked]).toEqual([0, end === 'revoked']);
      await soon(() => expect(closed.filter(({ path }) => existsSync(path))).toEqual([]));
      const freedBytes = closed.reduce((sum, { size }) => sum + size, 0);
      expect([freedBytes, mebibytes(freedBytes)]).toEqual([viewDiskBytes, 2]);
    },
  );

  it('retains no table outside its range', async () => {
    const fixture = await Fixture.open();
    for (const prefix of ['a', 'b']) await fixture.replace(prefix, 0);
    const view = await fixture.view('a');
    await fixture.replace('b', 1);
    expect(fixture.store.stats().viewDiskBytes).toBe(0);
    expect(await roundIn(view)).toBe(0);
  });

  it('is not a LevelDB snapshot, and no read takes one', async () => {
    const fixture = await Fixture.open();
    const names = [
      'snapshot',
      'get',
      'getMany',
      'has',
      'hasMany',
      'iterator',
      'keys',
      'values',
      'clear',
    ] as const;
    const spies = names.map((name) => vi.spyOn(Level.prototype, name));
    onTestFinished(() => void vi.restoreAllMocks());
    const { store } = fixture;
    const { from, to } = rangeOf('a');
    await roundsIn(await fixture.viewsOfRounds(['readView']));
    await call((done) => store.get(from, done));
    await call((done) => store.getMany([from], done));
    await call((done) => store.clear(from, to, done));
    expect(names.filter((_, at) => spies[at]!.mock.calls.length > 0)).toEqual([]);
  });
});

describe('views that retain too much', () => {
  it('are revoked from the oldest on, when their tables exceed the cap', async () => {
    const fixture = await Fixture.open({ viewDiskBytes: 5 * MIB });
    const views = await fixture.viewsOfRounds(['readView', 'readView', 'readView', 'readView']);
    expect(await roundsIn(views)).toEqual(['ESTALE', 'ESTALE', 2, 3]);
    expect(views.map(({ isRevoked }) => isRevoked)).toEqual([true, true, false, false]);
    const { viewDiskBytes, revokedViews } = fixture.store.stats();
    expect([mebibytes(viewDiskBytes), revokedViews]).toEqual([4, 2]);
  });

  it('are revoked from the oldest on, when their recent rows exceed the cap', async () => {
    const fixture = await Fixture.open({ viewMemoryBytesMax: 5 * MIB });
    const views: StoreView[] = [];
    for (let round = 0; round < 3; round++) {
      await fixture.write('a', round);
      views.push(await fixture.view('a'));
      await fixture.sync();
    }
    expect(await roundsIn(views)).toEqual(['ESTALE', 1, 2]);
    expect(fixture.store.stats().viewMemoryBytes).toBeGreaterThan(4 * MIB);
  });

  it('are revoked from the user who has the most, although another user has the oldest', async () => {
    const fixture = await Fixture.open({ viewDiskBytes: 5 * MIB });
    const views: StoreView[] = [];
    for (const [round, user] of [1, 2, 2, 2].entries()) {
      await fixture.replace('a', round);
      views.push(await fixture.view('a'));
      views[round]!.assignTo!(user);
    }
    await fixture.replace('a', 4);
    expect(await roundsIn(views)).toEqual([0, 'ESTALE', 'ESTALE', 3]);
  });

  it('count shared data once', async () => {
    const fixture = await Fixture.open({ viewDiskBytes: 3 * MIB });
    await fixture.replace('a', 0);
    const views = await Promise.all([1, 2, 3].map(() => fixture.view('a')));
    await fixture.replace('a', 1);
    expect(await roundsIn(views)).toEqual([0, 0, 0]);
  });

  it('leave snapshots running before scrubs, and the oldest of these before read views', async () => {
    const fixture = await Fixture.open({ viewDiskBytes: 5 * MIB });
    const views = await fixture.viewsOfRounds(['scrub', 'scrub', 'snapshot', 'readView']);
    expect(await roundsIn(views)).toEqual([0, 'ESTALE', 2, 'ESTALE']);
  });

  it.each([
    ['scrub', 13, 11],
    ['snapshot', 6, 4],
  ] as const)(
    'may retain as much as the store holds, until the disk runs short: a %s',
    async (purpose, enough, short) => {
      const space = { freeBytes: 100 * MIB, reserveBytes: 10 * MIB };
      const fixture = await Fixture.open({ viewDiskBytes: 0, diskSpace: () => space });
      await fixture.replace('b', 0);
      const views = await fixture.viewsOfRounds([purpose]);
      const roundsWith = async (freeMiB: number): Promise<unknown[]> => {
        space.freeBytes = freeMiB * MIB;
        await fixture.sync();
        return roundsIn(views);
      };
      expect([await roundsWith(enough), await roundsWith(short)]).toEqual([[0], ['ESTALE']]);
    },
  );

  it('are not charged twice for the space that a compaction has just taken', async () => {
    const space = { freeBytes: 100 * MIB, reserveBytes: 10 * MIB };
    const fixture = await Fixture.open({ diskSpace: () => space, refreshMs: 1e9 });
    await fixture.replace('a', 0);
    const view = await fixture.view('a', 'snapshot');
    space.freeBytes = 6 * MIB;
    await fixture.replace('a', 1);
    expect(await roundIn(view)).toBe(0);
  });

  it('do not include scrubs, which keep only the recent rows of their own range', async () => {
    const fixture = await Fixture.open({ viewMemoryBytesMax: 5 * MIB });
    const views: StoreView[] = [];
    for (let round = 0; round < 2; round++) {
      for (const prefix of ['a', 'b', 'c']) await fixture.write(prefix, round);
      views.push(await fixture.view('a', 'scrub'));
      await fixture.write('a', 9);
      await fixture.sync();
    }
    expect(await roundsIn(views)).toEqual([0, 1]);
  });

  it('do not include a view without a scope', async () => {
    const fixture = await Fixture.open({
      viewMemoryBytesMax: 0,
      diskSpace: () => ({ freeBytes: 50 * MIB, reserveBytes: 100 * MIB }),
    });
    await fixture.write('a', 0);
    const view = await call<StoreView>((done) => fixture.store.openView(done));
    await fixture.replace('a', 1);
    expect(await roundIn(view)).toBe(0);
  });
});
