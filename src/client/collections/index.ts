/**
 * Implements collections: documents with secondary indexes that are maintained in the transaction of each write
 * (docs/internals/collections.md). Start reading at collection.ts, and at writes.ts for a write.
 */
export type { IndexBuildError } from './build.ts';
export type { IndexStatus } from './catalog.ts';
export {
  Collection,
  type CollectionOptions,
  type DocumentPutOptions,
} from './collection.ts';
export { CollectionTransaction } from './collection-transaction.ts';
export type { IndexDefinition } from './definitions.ts';
export type { IndexValue } from './field-encoding.ts';
export type { Indexes, LiteralIndexes, Lookups, LookupsOf, NotInferred } from './index-types.ts';
export type { IndexProblem } from './inspect.ts';
export type { FoundEntry } from './lookup.ts';
export type {
  DocumentEntry,
  DocumentResult,
  PutManyError,
  PutManyOptions,
  WrittenDocument,
} from './put-many.ts';
export type { IndexQuery, IndexRange } from './query.ts';
export type { CollectionCallOptions } from './store.ts';
export type { VerifyOptions, VerifyReport } from './verify.ts';
export type { DocumentReceipt } from './writes.ts';
