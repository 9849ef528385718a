/** Fetches many files at a time, so that reading them in order costs few round trips to the target. */
import type { FileRef } from './repository.ts';

/** The most files that are fetched at a time, and their greatest stored size together. */
const FILES_MAX = 64;
const BYTES_MAX = 16 * 1024 * 1024;

/**
 * Yields each file with the result of `read`, in order, and reads the following ones meanwhile. A failed read is
 * thrown when its turn comes.
 */
export async function* readAhead<File extends FileRef, Result>(
  files: readonly File[],
  read: (file: File) => Promise<Result>,
): AsyncGenerator<[File, Result]> {
  const readings: Promise<Result>[] = [];
  let bytes = 0;
  for (const [at, file] of files.entries()) {
    while (at + readings.length < files.length && readings.length < FILES_MAX && bytes < BYTES_MAX) {
      const next = files[at + readings.length]!;
      const reading = read(next);
      // The caller may stop before this file's turn.
      reading.catch(() => undefined);
      readings.push(reading);
      bytes += next.bytes;
    }
    bytes -= file.bytes;
    yield [file, await readings.shift()!];
  }
}
