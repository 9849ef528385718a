/**
 * Tests the directory target against the contract of all targets, and the behaviour specific to directories.
 */
import { randomUUID } from 'node:crypto';
import * as fs from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { expect, it, onTestFinished, vi } from 'vitest';
import { describeTargetContract, openForTest } from '../../../test/contract/backup-target.ts';
import { soon } from '../../../test/support/wait.ts';
import { TARGET_TEMPORARY_AGE_MS } from './directory.ts';

const BYTE = Buffer.from('x');

async function temporaryDirectory(): Promise<string> {
  const path = await fs.mkdtemp(join(tmpdir(), 'ringkeep-target-'));
  onTestFinished(() => fs.rm(path, { recursive: true, force: true }));
  return path;
}

/** Calls `before` ahead of each fsync. Its error becomes that of the fsync. */
async function interceptSync(before: (handle: fs.FileHandle) => Promise<void>): Promise<void> {
  const handle = await fs.open(tmpdir());
  const prototype = Object.getPrototypeOf(handle) as fs.FileHandle;
  await handle.close();
  const { sync } = prototype;
  const spy = vi.spyOn(prototype, 'sync').mockImplementation(async function (this: fs.FileHandle) {
    await before(this);
    return sync.call(this);
  });
  onTestFinished(() => spy.mockRestore());
}

describeTargetContract('a directory', async () => {
  const location = await temporaryDirectory();
  const putForeign = async (name: string): Promise<void> => {
    await fs.mkdir(dirname(join(location, name)), { recursive: true });
    await fs.writeFile(join(location, name), 'foreign');
  };
  return { location, putForeign };
});

it('creates a missing directory only if asked to, and only for its owner', async () => {
  const root = join(await temporaryDirectory(), 'new/backups');
  await expect(openForTest(root)).rejects.toThrow(/^INVALID_ARGUMENT: .*new\/backups: it does not exist/);
  await (await openForTest(root, { create: true })).put('a/b', BYTE);
  const modes = await Promise.all(
    ['', 'a', 'a/b'].map(async (name) => (await fs.stat(join(root, name))).mode & 0o777),
  );
  expect(modes).toEqual([0o700, 0o700, 0o600]);
});

it("gives files that root creates to the directory's owner, and follows no symbolic link", async () => {
  const [root, outside] = [await temporaryDirectory(), await temporaryDirectory()];
  const isRoot = process.geteuid!() === 0;
  // Without root's rights, the test can only pretend to have them, and give the files to their present owner.
  if (isRoot) await fs.chown(root, 65_534, 65_534);
  else {
    const geteuid = vi.spyOn(process as Required<typeof process>, 'geteuid').mockReturnValue(0);
    onTestFinished(() => geteuid.mockRestore());
  }
  await fs.symlink(outside, join(root, 'link'));
  const target = await openForTest(root);
  await Promise.all(['a/b/c', 'a/b/d', 'link/e'].map((name) => target.put(name, BYTE)));
  const ownerOf = async (path: string): Promise<number> => (await fs.lstat(path)).uid;
  const created = ['.tmp', 'a', 'a/b', 'a/b/c', 'a/b/d'].map((name) => ownerOf(join(root, name)));
  expect(new Set(await Promise.all(created))).toEqual(new Set([await ownerOf(root)]));
  expect(await ownerOf(outside)).toBe(await ownerOf(join(root, 'link')));
  expect([await fs.readdir(root), await fs.readdir(join(root, 'a'))]).toEqual([['.tmp', 'a', 'link'], ['b']]);
});

it('names the owner of the folder that denies access', async () => {
  const root = await temporaryDirectory();
  const target = await openForTest(root);
  const { uid } = await fs.stat(root);
  const geteuid = vi.spyOn(process as Required<typeof process>, 'geteuid').mockReturnValue(54_321);
  onTestFinished(() => geteuid.mockRestore());
  await interceptSync(() =>
    Promise.reject(Object.assign(new Error(), { code: 'EACCES', path: join(root, 'a/b') })),
  );
  await expect(target.put('file', BYTE)).rejects.toThrow(
    new RegExp(`${root} belongs to the user .*${uid}\\)?, and this process runs as the user 54321`),
  );
});

it('refuses a path that is a file', async () => {
  const file = join(await temporaryDirectory(), 'file');
  await fs.writeFile(file, '');
  for (const path of [file, join(file, 'below')])
    for (const create of [false, true])
      await expect(openForTest(path, { create })).rejects.toThrow(/^INVALID_ARGUMENT: .*is a file/);
});

it('syncs a file before it gets its name, and its folders afterwards', async () => {
  const root = await temporaryDirectory();
  const target = await openForTest(root);
  const synced = new Map<number, boolean>();
  await interceptSync(async (handle) => {
    synced.set((await handle.stat()).ino, (await target.get('a/b/c')) !== null);
  });
  await target.put('a/b/c', BYTE);
  const inodes = await Promise.all(
    ['a/b/c', 'a/b', 'a', ''].map(async (name) => (await fs.stat(join(root, name))).ino),
  );
  expect(inodes.map((inode) => synced.get(inode))).toEqual([false, true, true, true]);
});

it.each([
  ['ENOSPC', /^DISK_FULL: cannot write .*file: the disk is full/],
  ['EACCES', /^PERMISSION_DENIED: cannot write .*file: permission denied/],
  ['EIO', /^UNAVAILABLE: cannot write .*file: EIO/],
])('keeps the old file and leaves nothing behind after %s', async (code, message) => {
  const root = await temporaryDirectory();
  const target = await openForTest(root, { retryMs: 0 });
  await target.put('file', BYTE);
  await interceptSync(() => Promise.reject(Object.assign(new Error(code), { code })));
  await expect(target.put('file', Buffer.from('new'))).rejects.toThrow(message);
  expect([await target.get('file'), await fs.readdir(join(root, '.tmp'))]).toEqual([BYTE, []]);
});

it('removes old temporary files, but not those that may still be written', async () => {
  const root = await temporaryDirectory();
  const folder = join(root, '.tmp');
  await fs.mkdir(folder);
  const [old, recent, foreign] = [`ringkeep-${randomUUID()}`, `ringkeep-${randomUUID()}`, 'notes'];
  const longAgo = new Date(Date.now() - TARGET_TEMPORARY_AGE_MS - 60_000);
  for (const name of [old, recent, foreign]) await fs.writeFile(join(folder, name), 'part');
  for (const name of [old, foreign]) await fs.utimes(join(folder, name), longAgo, longAgo);
  const target = await openForTest(root);
  expect(await target.list('')).toEqual([]);
  await target.put('file', BYTE);
  expect((await fs.readdir(folder)).sort()).toEqual([foreign, recent]);
});

it('removes the folders that a deletion empties', async () => {
  const root = await temporaryDirectory();
  const target = await openForTest(root);
  for (const name of ['a/b/c/1', 'a/2']) await target.put(name, BYTE);
  await target.delete(['a/b/c/1']);
  expect((await fs.readdir(root, { recursive: true })).sort()).toEqual(['.tmp', 'a', 'a/2']);
});

it('does not mistake a directory that has disappeared for an empty one, and continues when it is back', async () => {
  const parent = await temporaryDirectory();
  const [root, away] = [join(parent, 'backups'), join(parent, 'away')];
  const hasty = await openForTest(root, { create: true, retryMs: 0 });
  const onRetry = vi.fn();
  const patient = await openForTest(root, { onRetry });
  await hasty.put('a/1', BYTE);
  await fs.rename(root, away);
  for (const call of [
    () => hasty.put('a/2', BYTE),
    () => hasty.get('a/1'),
    () => hasty.list('a/'),
    () => hasty.delete(['a/1']),
  ])
    await expect(call()).rejects.toThrow(/^UNAVAILABLE: .*has disappeared/);
  const read = patient.get('a/1');
  await soon(() => expect(onRetry).toHaveBeenCalled());
  await fs.rename(away, root);
  expect(await read).toEqual(BYTE);
});
