/**
 * Makes a disk slow, or makes it hang, for test clusters and the playground. Only asynchronous fsyncs are
 * delayed, so a node can still start, and the process that hosts it never blocks.
 * INVARIANT: no fsync is skipped, and none starts before its delay has passed.
 */
import type { Disk, DiskFile } from './disk.ts';

/** An fsync that has not been started yet. */
interface HeldSync {
  /** When it was requested, on the `performance.now()` clock. */
  readonly since: number;
  readonly start: () => void;
  timer?: NodeJS.Timeout;
}

/** An adjustable delay of the fsyncs of the disks that it has wrapped. */
export class SyncDelay {
  #ms = 0;
  readonly #held = new Set<HeldSync>();

  /** The delay of each fsync in ms. `Infinity` means that the disk hangs. */
  get ms(): number {
    return this.#ms;
  }

  /** Changes the delay, also of the fsyncs that are already waiting. */
  set(ms: number): void {
    this.#ms = ms;
    for (const held of this.#held) this.#schedule(held);
  }

  /** Returns a view of `disk` whose fsyncs have this delay. */
  wrap(disk: Disk): Disk {
    return withMethods(disk, {
      openSync: (path, create) => this.#wrapFile(disk.openSync(path, create)),
      syncDirectory: (path, done) => this.#hold(() => disk.syncDirectory(path, done)),
    });
  }

  #wrapFile(file: DiskFile): DiskFile {
    // A proxy would be too slow for the calls that each fsync of the log makes.
    return {
      write: file.write.bind(file),
      writeAtOnce: file.writeAtOnce?.bind(file),
      sync: (done) => (this.#ms === 0 ? file.sync(done) : this.#hold(() => file.sync(done))),
      read: file.read.bind(file),
      truncateSync: file.truncateSync.bind(file),
      sizeSync: file.sizeSync.bind(file),
      closeSync: file.closeSync.bind(file),
    };
  }

  #hold(start: () => void): void {
    if (this.#ms === 0) return start();
    const held = { since: performance.now(), start };
    this.#held.add(held);
    this.#schedule(held);
  }

  #schedule(held: HeldSync): void {
    clearTimeout(held.timer);
    if (this.#ms === Number.POSITIVE_INFINITY) return;
    const release = (): void => {
      this.#held.delete(held);
      held.start();
    };
    held.timer = setTimeout(release, Math.max(0, held.since + this.#ms - performance.now()));
  }
}

/** Returns an object with the methods of `target`, except for those in `replaced`. */
function withMethods<T extends object>(target: T, replaced: Partial<T>): T {
  return new Proxy(replaced as T, {
    get: (methods, name) => {
      const key = name as keyof T;
      const own = target[key];
      methods[key] ??= typeof own === 'function' ? own.bind(target) : own;
      return methods[key];
    },
  });
}
