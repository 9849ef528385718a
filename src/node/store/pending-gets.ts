/** Serves the gets of one event loop callback together, so that an encrypted store decrypts their values with one call. */
import type { Callback } from '../../disk/disk.ts';
import type { RecordCipher } from '../../disk/encryption/index.ts';
import { toDiskError } from '../../disk/leveldb.ts';
import type { StoreReader } from './reader.ts';
import { pointedBytes } from './values/index.ts';

interface PendingGet {
  readonly key: Uint8Array;
  readonly done: Callback<Uint8Array | undefined>;
}

/** Implements `Store.get`. */
export class PendingGets {
  readonly #reader: StoreReader;
  readonly #cipher: RecordCipher | undefined;
  #gets: PendingGet[] = [];
  /** The gets that have found their ciphertext, and those ciphertexts. */
  readonly #found: PendingGet[] = [];
  readonly #records: Buffer[] = [];

  constructor(reader: StoreReader, cipher: RecordCipher | undefined) {
    this.#reader = reader;
    this.#cipher = cipher;
  }

  add(key: Uint8Array, done: PendingGet['done']): void {
    if (this.#gets.push({ key, done }) > 1) return;
    queueMicrotask(() => {
      const gets = this.#gets;
      this.#gets = [];
      for (const get of gets) this.#serve(get, this.#cipher !== undefined);
      if (this.#found.length > 0) this.#decryptFound();
    });
  }

  #serve(get: PendingGet, defersDecryption: boolean): void {
    const { key, done } = get;
    let value: ReturnType<StoreReader['get']>;
    try {
      const stored = this.#reader.getStored(key, false);
      if (defersDecryption && Buffer.isBuffer(stored) && pointedBytes(stored) < 0) {
        this.#found.push(get);
        this.#records.push(stored);
        return;
      }
      value = this.#reader.toValue(key, stored, false);
    } catch (error) {
      return done(toDiskError(error, 'get'));
    }
    if (!(value instanceof Promise)) return done(null, value);
    void value.then(
      (result) => done(null, result),
      (error: unknown) => done(toDiskError(error, 'get')),
    );
  }

  #decryptFound(): void {
    const gets = this.#found.splice(0);
    let values: Buffer[];
    try {
      values = this.#cipher!.decryptAll(this.#records.splice(0));
    } catch {
      // Only the get of the bad record may fail, because the others can belong to healthy replicas.
      for (const get of gets) this.#serve(get, false);
      return;
    }
    for (let at = 0; at < gets.length; at++) gets[at]!.done(null, values[at]);
  }
}
