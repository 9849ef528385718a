/** The contract of a backup target (src/backup/targets/target.ts), which the directory and S3 both pass. */
import { randomBytes } from 'node:crypto';
import { describe, expect, it, onTestFinished } from 'vitest';
import { openTarget, type Target, type TargetOptions } from '../../src/backup/targets/index.ts';
import { AssertionError } from '../../src/common/errors.ts';

/** A new, empty place for a target. */
export interface TargetPlace {
  readonly location: string;
  /** Creates a file as another program would. */
  putForeign(name: string): Promise<unknown>;
}

/** Opens a target, and closes it when the test ends. */
export async function openForTest(location: string, options: TargetOptions = {}): Promise<Target> {
  const target = await openTarget(location, options);
  onTestFinished(() => target.close());
  return target;
}

/** Defines the tests of the contract. */
export function describeTargetContract(name: string, createPlace: () => Promise<TargetPlace>): void {
  const open = async (options?: TargetOptions): Promise<Target> =>
    openForTest((await createPlace()).location, options);
  const namesIn = async (target: Target, folder = ''): Promise<string[]> =>
    (await target.list(folder)).map((file) => file.name);
  const BYTE = Buffer.from('x');

  describe(`${name} as a backup target`, () => {
    it('has no files at first', async () => {
      const target = await open();
      expect([await target.list(''), await target.list('a/b/'), await target.get('a/b')]).toEqual([
        [],
        [],
        null,
      ]);
    });

    it('reports the size of exactly the named file', async () => {
      const target = await open();
      await target.put('a/bc', BYTE);
      const sizes = await Promise.all(['a/bc', 'a/b', 'a', 'b/c'].map((file) => target.sizeOf(file)));
      expect(sizes).toEqual([1, null, null, null]);
    });

    it('returns the files that another opener has stored, from no bytes to 16 MiB', async () => {
      const { location } = await createPlace();
      const [writer, reader] = [await openForTest(location), await openForTest(location)];
      expect(reader.location).toBe(location);
      for (const length of [16 * 2 ** 20, 1, 0]) {
        const view = new Uint8Array(randomBytes(length + 2)).subarray(1, -1);
        await writer.put('data/A_b-1.x', view);
        expect((await reader.get('data/A_b-1.x'))?.equals(view)).toBe(true);
        expect(await reader.list('')).toEqual([{ name: 'data/A_b-1.x', bytes: length }]);
      }
    });

    it('lists all files below a folder in the order of their bytes', async () => {
      const target = await open();
      const names = ['Z', 'a-b/c', 'a.b', 'a/b/c/d', 'a/c', 'a0', 'ab/c'];
      for (const each of names.toReversed()) await target.put(each, BYTE);
      expect(await namesIn(target)).toEqual(names);
      expect(await namesIn(target, 'a/')).toEqual(['a/b/c/d', 'a/c']);
    });

    it('deletes only the named files, and ignores missing ones', async () => {
      const target = await open();
      for (const each of ['a/1', 'a/2', 'b/c/1']) await target.put(each, BYTE);
      await target.delete([]);
      await target.delete(['a/1', 'a/1', 'b/c/1', 'never/there']);
      expect([await namesIn(target), await target.get('a/1')]).toEqual([['a/2'], null]);
    });

    it('never shows a part of a file that is being replaced', async () => {
      const target = await open();
      const versions = [1, 2, 3].map((fill) => Buffer.alloc(fill * 300_000, fill));
      await target.put('file', versions[0]!);
      let isWriting = true;
      const writes = Promise.all(
        [...versions, ...versions].map((bytes) => target.put('file', bytes)),
      ).finally(() => (isWriting = false));
      while (isWriting) {
        const bytes = await target.get('file');
        expect(versions.some((version) => bytes?.equals(version))).toBe(true);
        expect(await namesIn(target)).toEqual(['file']);
      }
      await writes;
    });

    it('stores files in a folder that deletions keep emptying', async () => {
      const target = await open();
      const churn = async (file: string): Promise<void> => {
        for (let round = 0; round < 15; round++) {
          await target.put(file, BYTE);
          expect(await target.get(file)).toEqual(BYTE);
          await target.delete([file]);
        }
      };
      await Promise.all(['a/b/1', 'a/b/2', 'a/3'].map(churn));
      expect(await target.list('')).toEqual([]);
    });

    it("does not list other programs' files", async () => {
      const place = await createPlace();
      const target = await openForTest(place.location);
      await target.put('data/1', BYTE);
      for (const each of ['.DS_Store', 'data/._1', 'data/Thumbs.db', 'lost+found/12', 'data/1 (copy)'])
        await place.putForeign(each);
      expect(await namesIn(target)).toEqual(['data/1']);
      await target.delete(['data/1']);
      expect(await namesIn(target)).toEqual([]);
    });

    it('refuses names that could leave the target', async () => {
      const target = await open();
      for (const bad of ['', '../x', '/x', 'a//b', 'a/', 'a/../b'])
        for (const call of [() => target.put(bad, BYTE), () => target.get(bad), () => target.delete([bad])])
          await expect(call(), bad).rejects.toThrow(AssertionError);
      for (const bad of ['a', '../', '/'])
        await expect(target.list(bad), bad).rejects.toThrow(AssertionError);
    });

    it('rejects pending and later calls once its signal is aborted', async () => {
      const abort = new AbortController();
      const target = await open({ signal: abort.signal });
      const pending = target.put('a', BYTE);
      abort.abort();
      const calls: Promise<unknown>[] = [
        pending,
        target.put('b', BYTE),
        target.get('a'),
        target.list(''),
        target.delete(['a']),
      ];
      calls.push(openTarget(target.location, { signal: abort.signal }));
      await Promise.all(calls.map((call) => expect(call).rejects.toMatchObject({ code: 'CANCELLED' })));
    });
  });
}
