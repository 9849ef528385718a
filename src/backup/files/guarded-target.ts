/**
 * Keeps a command from using whatever has taken the place of its target, such as an empty mount point.
 * INVARIANT: the place is checked before every attempt to change it, and after every answer from which a caller could
 * conclude that a file does not exist.
 */
import type { ListedFile, Target } from '../targets/index.ts';

/** The number of files that are deleted after one check. */
const DELETIONS_PER_CHECK = 100;

/** The files whose names have a random part, so that no other target has them. */
const UNIQUE_NAME = /^(archive|backups|data|unfinished)\//;

/** Rejects unless the location still holds the target. `written` is the last unique file that this process has stored. */
export type PlaceCheck = (use: {
  readonly isWrite: boolean;
  readonly written: string | null;
}) => Promise<void>;

/** A target whose requests reject with the errors of `check`. */
export class GuardedTarget implements Target {
  readonly location: string;
  readonly #target: Target;
  readonly #checkPlace: PlaceCheck;
  #written: string | null = null;

  constructor(target: Target, check: PlaceCheck) {
    this.location = target.location;
    this.#target = target;
    this.#checkPlace = check;
  }

  #check(isWrite = false): Promise<void> {
    return this.#checkPlace({ isWrite, written: this.#written });
  }

  async #checkIfAbsent<T>(result: T | null): Promise<T | null> {
    if (result === null) await this.#check();
    return result;
  }

  async put(name: string, bytes: Uint8Array): Promise<void> {
    await this.#check(true);
    await this.#target.put(name, bytes, () => this.#check(true));
    if (UNIQUE_NAME.test(name)) this.#written = name;
  }

  async get(name: string): Promise<Buffer | null> {
    return this.#checkIfAbsent(await this.#target.get(name));
  }

  async sizeOf(name: string): Promise<number | null> {
    return this.#checkIfAbsent(await this.#target.sizeOf(name));
  }

  async list(folder: string, landmarks?: readonly string[]): Promise<ListedFile[]> {
    const files = await this.#target.list(folder, landmarks);
    await this.#check();
    return files;
  }

  async delete(names: readonly string[]): Promise<void> {
    // Deleting nothing still lets a directory remove its old temporary files.
    for (let at = 0; at === 0 || at < names.length; at += DELETIONS_PER_CHECK) {
      await this.#check();
      await this.#target.delete(names.slice(at, at + DELETIONS_PER_CHECK), () => this.#check());
    }
  }

  close(): void {
    this.#target.close();
  }
}
