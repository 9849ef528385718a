/**
 * Stores a renewal as a pointer to the value's old record plus the new head, and undoes that for older builds
 * (docs/internals/value-log.md, "Renewals").
 * INVARIANT: a pointer with a head is made only from the key's current pointer, while no other write runs, and only if
 * the record holds the rest of the new value byte for byte.
 */
import { keyAfter, NO_BYTES } from '../../../common/bytes.ts';
import { DiskError } from '../../../disk/disk.ts';
import { HEAD_BYTES, type StoreRow } from '../contract.ts';
import { decodePointer, FILE_ROWS, pointerWithHead } from './format.ts';
import type { ValueHost } from './host.ts';
import type { ValueFileSet } from './value-file.ts';

/** The size of the values that one step of `HeadMerger` looks at. */
const PAGE_BYTES = 1024 * 1024;

/**
 * Resolves with the pointer that stands for a renewed value, or with null if the value must be written in full. No
 * other write may run until the pointer is stored.
 */
export async function renewedPointer(
  { key, value }: StoreRow,
  log: { readonly set: ValueFileSet },
  host: Pick<ValueHost, 'getStored'>,
): Promise<Buffer | null> {
  try {
    const stored = await host.getStored(key);
    const pointer = stored === undefined ? null : decodePointer(stored);
    if (pointer?.valueBytes !== value.length || value.length <= HEAD_BYTES) return null;
    // The collector may have released the set of files during the lookup, so only the current one may be used.
    const old = await log.set.read(key, pointer, false);
    return old.subarray(HEAD_BYTES).equals(value.subarray(HEAD_BYTES))
      ? pointerWithHead(stored!, value)
      : null;
  } catch (error) {
    // Writing the value in full needs nothing of the old one. The background check reports a damaged record.
    if (error instanceof DiskError) return null;
    throw error;
  }
}

/** Writes every value again whose pointer has a head, in key order. The store must not make new such pointers meanwhile. */
export class HeadMerger {
  /** True once it is durable that no pointer has a head. */
  isDone = false;
  readonly #log: { readonly set: ValueFileSet };
  readonly #host: ValueHost;
  #from: Uint8Array = NO_BYTES;

  constructor(log: { readonly set: ValueFileSet }, host: ValueHost) {
    this.#log = log;
    this.#host = host;
  }

  /** Merges the heads of the next page of keys. Rejects with DiskError, and may then be called again. */
  async step(): Promise<void> {
    const range = { from: this.#from, to: FILE_ROWS.from, bytesMax: PAGE_BYTES };
    const { rows, more } = await this.#host.pageStored(range);
    const keys = rows.filter(({ value }) => decodePointer(value)?.head).map(({ key }) => key);
    if (keys.length > 0) await this.#host.rewrite(() => this.#readRenewed(keys));
    if (more) this.#from = keyAfter(rows.at(-1)!.key);
    else {
      await this.#host.sync();
      this.isDone = true;
    }
  }

  /** Reads the values of those keys whose pointers still have a head. */
  async #readRenewed(keys: readonly Uint8Array[]): Promise<StoreRow[]> {
    const rows: StoreRow[] = [];
    for (const key of keys) {
      const pointer = decodePointer((await this.#host.getStored(key)) ?? NO_BYTES);
      if (pointer?.head) rows.push({ key, value: await this.#log.set.read(key, pointer, false) });
    }
    return rows;
  }
}
