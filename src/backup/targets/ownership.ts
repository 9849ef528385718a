/**
 * Keeps the files of a directory target usable for the user who owns it, also when root runs a command.
 * INVARIANT: only a file or folder that this process has just created changes its owner, through its handle and before
 * it gets its final name. So no symbolic link is followed, and the owner never meets a file of root.
 */
import { randomUUID } from 'node:crypto';
import { constants, readFileSync, type Stats, statSync } from 'node:fs';
import * as fs from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { ignoring } from './system-errors.ts';

/** The user and group of a file. */
export type Owner = Pick<Stats, 'uid' | 'gid'>;

/** Resolves with the owner of the first of `paths` that is not root's. Null if there is none, or this process is not root. */
export async function ownerToKeep(paths: readonly string[]): Promise<Owner | null> {
  if (process.geteuid?.() !== 0) return null;
  for (const path of paths) {
    const found = await ignoring(['ENOENT'], fs.stat(path));
    if (found !== null && found.uid !== 0) return found;
  }
  return null;
}

/** Gives a new file to `owner`, unless its file system decides the owners itself, like most SMB mounts. */
export async function giveTo(handle: fs.FileHandle, { uid, gid }: Owner): Promise<void> {
  await ignoring(['EPERM', 'EINVAL', 'ENOTSUP'], handle.chown(uid, gid));
}

/** Creates a folder that belongs to `owner`, unless it exists. */
export async function makeFolderFor(path: string, mode: number, owner: Owner): Promise<void> {
  if ((await ignoring(['ENOENT'], fs.lstat(path))) !== null) return;
  const temporary = join(dirname(path), `.ringkeep-${randomUUID()}`);
  await fs.mkdir(temporary, mode);
  try {
    const handle = await fs.open(temporary, constants.O_DIRECTORY | constants.O_NOFOLLOW);
    await giveTo(handle, owner).finally(() => handle.close());
    await ignoring(['ENOTEMPTY', 'EEXIST'], fs.rename(temporary, path));
  } finally {
    await ignoring(['ENOENT'], fs.rmdir(temporary));
  }
}

function orNull<T>(read: () => T): T | null {
  try {
    return read();
  } catch {
    return null;
  }
}

function describeUser(uid: number): string {
  const users = orNull(() => readFileSync('/etc/passwd', 'utf8'))?.split('\n') ?? [];
  const name = users.map((line) => line.split(':')).find((fields) => fields[2] === String(uid))?.[0];
  return name === undefined ? `the user ${uid}` : `the user ${name} (${uid})`;
}

/** Says who owns `path`, or the folder that hides it, and what to do about the denied access. `root` is the target. */
export function explainDenial(path: string, root: string): string {
  const uid = process.geteuid?.();
  const found = orNull(() => statSync(path));
  if (found === null && path !== dirname(path)) return explainDenial(dirname(path), root);
  if (found === null || uid === undefined) return 'run as the user who owns the backup directory';
  if (found.uid === uid) return `check the mode and the attributes of ${path}`;
  const advice =
    orNull(() => statSync(root))?.uid === uid
      ? `as root, run \`chown -R ${uid} ${root}\``
      : 'run as the user who owns the backup directory';
  return `${path} belongs to ${describeUser(found.uid)}, and this process runs as ${describeUser(uid)}; ${advice}`;
}
