/** A backup target in memory, whose writes and deletions a test can intercept. */
import type { ListedFile, Target } from '../../../src/backup/index.ts';

export class MemoryTarget implements Target {
  readonly location = 'memory';
  readonly files = new Map<string, Buffer>();
  /** Runs before a file is stored, and may delay or fail that. */
  beforePut: (name: string) => unknown = () => {};
  /** Runs before files are deleted, and may delay or fail that. */
  beforeDelete: (names: readonly string[]) => unknown = () => {};

  async put(name: string, bytes: Uint8Array): Promise<void> {
    await this.beforePut(name);
    this.files.set(name, Buffer.from(bytes));
  }

  async get(name: string): Promise<Buffer | null> {
    return this.files.get(name) ?? null;
  }

  async sizeOf(name: string): Promise<number | null> {
    return this.files.get(name)?.length ?? null;
  }

  async list(folder: string): Promise<ListedFile[]> {
    const names = [...this.files.keys()].filter((name) => name.startsWith(folder)).sort();
    return names.map((name) => ({ name, bytes: this.files.get(name)!.length }));
  }

  async delete(names: readonly string[]): Promise<void> {
    await this.beforeDelete(names);
    for (const name of names) this.files.delete(name);
  }

  close(): void {}
}
