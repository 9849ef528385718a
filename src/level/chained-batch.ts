/** Collects the operations of `db.batch()`. Unlike abstract-level's default, it copies buffers, which the caller may reuse. */

import { AbstractChainedBatch } from 'abstract-level';
import { hasPrewriteHook, refuseSdkOptions } from './options.ts';

/** An operation of a batch, as abstract-level has encoded it. */
export interface EncodedOperation {
  readonly type: 'put' | 'del';
  readonly key: Buffer;
  readonly value?: Buffer;
}

// The library's types lack the option `add`.
const Base = AbstractChainedBatch as unknown as new (
  database: object,
  options: { add: true },
) => { readonly db: object };

/** A chained batch. abstract-level calls its methods. */
export class ChainedBatch extends Base {
  readonly #write: (operations: EncodedOperation[]) => Promise<void>;
  #operations: EncodedOperation[] = [];

  constructor(database: object, write: (operations: EncodedOperation[]) => Promise<void>) {
    super(database, { add: true });
    this.#write = write;
  }

  _add(operation: EncodedOperation): void {
    if (!hasPrewriteHook(this.db)) refuseSdkOptions(operation);
    const { type, key, value } = operation;
    this.#operations.push({
      type,
      key: Buffer.from(key),
      ...(type === 'put' && { value: Buffer.from(value!) }),
    });
  }

  _clear(): void {
    this.#operations = [];
  }

  async _write(options: object): Promise<void> {
    refuseSdkOptions(options);
    return this.#write(this.#operations);
  }
}
