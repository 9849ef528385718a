/**
 * Decides where an export goes (stdout, a pipe or device, or a regular file), and writes it there.
 * INVARIANT: An export without rows replaces a file that has data only if the user passed `--allow-empty`.
 */
import { statSync } from 'node:fs';
import { writeFile } from 'node:fs/promises';
import { gzipSync } from 'node:zlib';
import type { Command } from 'commander';
import { ExportFile, type ExportIdentity } from '../../tools/import-export/export-file.ts';
import {
  EXPORT_START,
  type ExportChunk,
  type ExportOptions,
  type ExportPosition,
} from '../../tools/import-export/export-pages.ts';
import { followLinks, isDescriptorPath, requireFile, requireWritable, write } from '../shared/index.ts';

/** The options of `ringkeep export` that affect how the output is written. */
export interface SinkFlags extends ExportOptions {
  readonly resume: boolean;
  /**
   * If true, the export must read a snapshot, which ends with the command, so that it cannot be resumed. If false, it
   * takes none. If undefined, export-reader.ts decides.
   */
  readonly snapshot?: boolean;
  readonly allowEmpty: boolean;
}

/**
 * How an export ended. `interrupted`: by Ctrl-C, and it can be resumed. `discarded`: by Ctrl-C, and it cannot
 * be resumed. `empty`: it had no rows, and so did not replace the existing file.
 */
export type ExportOutcome = 'complete' | 'interrupted' | 'discarded' | 'empty';

/** Yields the chunks of an export from the position at which it starts or resumes. */
export type ChunkSource = (start: ExportPosition, signal?: AbortSignal) => AsyncGenerator<ExportChunk>;

/** The destination of an export. */
export interface Sink {
  readonly isStdout: boolean;
  /** Writes the export of the cluster with the id `cluster`. */
  write(chunks: ChunkSource, cluster: string): Promise<ExportOutcome>;
}

const STDOUT_PATHS: readonly string[] = ['-', '/dev/stdout', '/dev/fd/1', `/proc/${process.pid}/fd/1`];

/** Returns whether a file exists, and is neither empty nor the size of an export without rows. */
function hasData(path: string, { gzip }: ExportOptions): boolean {
  const size = statSync(path, { throwIfNoEntry: false })?.size ?? 0;
  return size > 0 && !(gzip && size === gzipSync('').length);
}

/** Writes an export to a regular file. Ctrl-C leaves a partial file if `--resume` can continue it. */
async function writeToFile(
  path: string,
  flags: SinkFlags,
  chunks: ChunkSource,
  cluster: string,
): Promise<ExportOutcome> {
  const { keyspace, allKeyspaces, withKeys, gzip } = flags;
  const identity: ExportIdentity = { cluster, keyspace, allKeyspaces, withKeys, gzip };
  const file = new ExportFile(path);
  await (flags.resume ? file.resume(identity) : file.begin());
  const stop = new AbortController();
  process.once('SIGINT', () => stop.abort());
  try {
    for await (const chunk of chunks(file.position, stop.signal)) await file.add(chunk);
  } catch (error) {
    if (!stop.signal.aborted) return file.abandon().then(() => Promise.reject(error));
    await (flags.snapshot ? file.abandon() : file.interrupt(identity));
    return file.isResumable && !flags.snapshot ? 'interrupted' : 'discarded';
  }
  if (file.position.rows === 0 && !flags.allowEmpty && hasData(path, flags)) {
    await file.abandon();
    return 'empty';
  }
  await file.complete().catch((error: unknown) => file.abandon().then(() => Promise.reject(error)));
  return 'complete';
}

/** Writes an export to a pipe, a device or an open file descriptor, or to stdout if `path` is null. */
async function writeToStream(path: string | null, chunks: ChunkSource): Promise<ExportOutcome> {
  async function* all(): AsyncGenerator<Buffer> {
    for await (const { bytes } of chunks(EXPORT_START)) yield bytes;
  }
  if (path === null) for await (const bytes of all()) await write(bytes);
  // Opening a descriptor's path with `w` would truncate a file that the shell has opened with `>>`.
  else await writeFile(path, all(), { flag: isDescriptorPath(path) ? 'a' : 'w' });
  return 'complete';
}

/** Checks the destination that the user named, and returns its sink. Throws the operating system's errors. */
export function openSink(name: string, flags: SinkFlags, command: Command): Sink {
  if (flags.resume && flags.snapshot)
    command.error('error: --resume cannot continue a snapshot, which ends with its export; omit --resume');
  const path = STDOUT_PATHS.includes(name) ? name : followLinks(name);
  const isStdout = STDOUT_PATHS.includes(path);
  if (!isStdout && !isDescriptorPath(path)) {
    const found = statSync(path, { throwIfNoEntry: false });
    // An existing file is normally replaced by a rename, so the file itself need not be writable.
    if (found === undefined) requireWritable(path);
    else requireFile(path);
    if (found === undefined || found.isFile())
      return { isStdout, write: (chunks, cluster) => writeToFile(path, flags, chunks, cluster) };
  }
  if (flags.resume) command.error('error: --resume needs a file; an export to a pipe cannot be resumed');
  if (flags.gzip && isStdout && process.stdout.isTTY)
    command.error('error: --gzip would print binary data to the terminal; name a file, or redirect stdout');
  return { isStdout, write: (chunks) => writeToStream(isStdout ? null : path, chunks) };
}
