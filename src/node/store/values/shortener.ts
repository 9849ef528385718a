/** Prepares the value log for a build with data format 4, which cannot read long pointers (format.ts). */
import { keyAfter, NO_BYTES } from '../../../common/bytes.ts';
import type { StoreRow } from '../contract.ts';
import { decodePointer, FILE_ROWS, isLongPointer } from './format.ts';
import type { ValueHost } from './host.ts';
import type { ValueFileSet } from './value-file.ts';

/** The size of the values that one step looks at. */
const PAGE_BYTES = 1024 * 1024;

/** Writes every value again that has a long pointer, in key order. The store must not make new long pointers meanwhile. */
export class PointerShortener {
  /** True once it is durable that no pointer is long. */
  isDone = false;
  readonly #log: { readonly set: ValueFileSet };
  readonly #host: ValueHost;
  #from: Uint8Array = NO_BYTES;

  constructor(log: { readonly set: ValueFileSet }, host: ValueHost) {
    this.#log = log;
    this.#host = host;
  }

  /** Shortens the pointers of the next page of keys. Rejects with DiskError, and may then be called again. */
  async step(): Promise<void> {
    const range = { from: this.#from, to: FILE_ROWS.from, bytesMax: PAGE_BYTES };
    const { rows, more } = await this.#host.pageStored(range);
    const keys = rows.filter(({ value }) => isLongPointer(value)).map(({ key }) => key);
    if (keys.length > 0) await this.#host.rewrite(() => this.#readLong(keys));
    if (more) this.#from = keyAfter(rows.at(-1)!.key);
    else {
      await this.#host.sync();
      this.isDone = true;
    }
  }

  /** Reads the values of those keys whose pointers are still long. */
  async #readLong(keys: readonly Uint8Array[]): Promise<StoreRow[]> {
    const rows: StoreRow[] = [];
    for (const key of keys) {
      const stored = (await this.#host.getStored(key)) ?? NO_BYTES;
      if (isLongPointer(stored))
        rows.push({ key, value: await this.#log.set.read(key, decodePointer(stored)!, false) });
    }
    return rows;
  }
}
