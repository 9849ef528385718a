/** A keyspace in memory with versions and conditions, whose requests a test can hold, fail or undo. */
import type { Entry, Keyspace, PutOptions, ReadOptions, Receipt } from '../../../src/client/index.ts';

/** Stands in for `put`, `get` and `getEntry` of a keyspace. */
export class MemoryKeyspace {
  readonly entries = new Map<string, { value: unknown; version: number }>();
  readonly puts: { key: string; options: PutOptions }[] = [];
  readonly reads: { key: string; options: ReadOptions | undefined }[] = [];
  /** Runs before each request takes effect, and may delay or reject it. */
  before: (kind: 'put' | 'get', key: string) => unknown = () => {};
  /** Runs after each put has taken effect, and may delay or reject its answer. */
  afterPut: () => unknown = () => {};
  #version = 0;

  get asKeyspace(): Keyspace {
    return this as unknown as Keyspace;
  }

  async put(key: string, value: unknown, options: PutOptions): Promise<Pick<Receipt, 'applied' | 'version'>> {
    this.puts.push({ key, options });
    await this.before('put', key);
    const current = this.entries.get(key)?.version ?? 0;
    const expected = options.ifAbsent ? 0 : (options.ifVersion ?? current);
    if (expected !== current) return { applied: false, version: current };
    const version = ++this.#version;
    this.entries.set(key, { value, version });
    await this.afterPut();
    return { applied: true, version };
  }

  async getEntry(key: string, options?: ReadOptions): Promise<Pick<Entry, 'value' | 'version'> | undefined> {
    this.reads.push({ key, options });
    await this.before('get', key);
    return this.entries.get(key);
  }

  async get(key: string): Promise<unknown> {
    return (await this.getEntry(key))?.value;
  }
}
