/** Replaces a file without waiting for the disk on the main thread. */
import { type Callback, type Disk, DiskError, type DiskFile, expectDiskError } from './disk.ts';

/** An asynchronous operation on a disk. */
export type DiskStep = (done: Callback) => void;

/**
 * Writes `contents` to a new or emptied file and fsyncs it. The file's name is not yet durable afterwards.
 */
export function writeSyncedFile(disk: Disk, path: string, contents: Uint8Array, done: Callback): void {
  let file: DiskFile | undefined;
  const finish: Callback = (error) => {
    try {
      file?.closeSync();
    } catch (closeError) {
      return done(error ?? expectDiskError(closeError));
    }
    done(error);
  };
  try {
    file = disk.openSync(path, true);
    if (file.sizeSync() > 0) file.truncateSync(0);
  } catch (error) {
    return finish(expectDiskError(error));
  }
  const opened = file;
  opened.write(0, [contents], (error) => (error === null ? opened.sync(finish) : finish(error)));
}

/**
 * Replaces the file `name` in `directory` atomically and durably, with the steps and guarantees of
 * `Disk.replaceSync`: after ENOSPC the file is unchanged, and any failure after the rename is EIO. Only one
 * replacement of a file may run at a time.
 *
 * `prerequisites` run while the temporary file is written. The file is replaced only if all of them succeed.
 */
export function replaceFile(
  disk: Disk,
  directory: string,
  name: string,
  contents: Uint8Array,
  done: Callback,
  prerequisites: readonly DiskStep[] = [],
): void {
  const path = `${directory}/${name}`;
  const temporary = `${path}.tmp`;
  // A partial temporary file would waste space on a disk that may be full.
  const abort = (error: DiskError): void => disk.remove(temporary, () => done(error));
  const write: DiskStep = (written) => writeSyncedFile(disk, temporary, contents, written);
  runTogether([...prerequisites, write], (writeError) => {
    if (writeError !== null) return abort(writeError);
    disk.rename(temporary, path, (renameError) => {
      if (renameError !== null) return abort(renameError);
      disk.syncDirectory(directory, (error) =>
        done(error && new DiskError('EIO', `cannot fsync the directory of ${path}: ${error.message}`, error)),
      );
    });
  });
}

/** Starts all steps, and calls `done` when all have ended. ENOSPC never hides a more serious error. */
function runTogether(steps: readonly DiskStep[], done: Callback): void {
  let running = steps.length;
  let failure: DiskError | null = null;
  for (const step of steps)
    step((error) => {
      if (error !== null && (failure === null || failure.code === 'ENOSPC')) failure = error;
      if (--running === 0) done(failure);
    });
}
