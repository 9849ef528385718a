/**
 * Compares a batch of documents with their index entries, or a batch of entries with their documents. The findings
 * are certain only if the reads are those of a transaction. Builds and verification share this code.
 */

import { asBuffer, ownCopy, toLatin1 } from '../../common/bytes/bytes.ts';
import type { Catalog, StoredIndex } from './catalog.ts';
import { describeDuplicate, describeRefusal, entriesOf } from './entries.ts';
import { documentKey, generationOf, idOf, isDocumentId } from './layout.ts';
import type { Reader, TransactionStore } from './store.ts';

/** A difference between an index and the documents. */
export interface IndexProblem {
  /**
   * `missing`: a document lacks an entry. `extra`: an entry matches no document. `duplicate`: two documents have
   * the same value in a unique index. `unindexable`: the index cannot hold the document. `unbuilt`: a unique index
   * is not enforced until `buildIndexes` has built it. `repair` corrects only the first two kinds.
   */
  readonly kind: 'missing' | 'extra' | 'duplicate' | 'unindexable' | 'unbuilt';
  /** The name of the index. Null for an entry of no known index. */
  readonly index: string | null;
  /** The key of the document, or empty for `unbuilt`. Invalid UTF-8 appears as replacement characters. */
  readonly key: string;
  /** The exact bytes of that key. */
  readonly keyBytes: Uint8Array;
  /** For a `duplicate`, the key of the document that has the same value. */
  readonly otherKey?: string;
  /** A description for people. It names the index, but no key. */
  readonly message: string;
}

/** A problem, with the data that is needed to check it again and to repair it. */
export interface Finding {
  readonly problem: IndexProblem;
  /** The stored key whose inspection found the problem. */
  readonly source: Uint8Array;
  /** For a `missing` or `extra` entry, its key. */
  readonly entry?: Uint8Array;
  /** For a `duplicate`, the id of the document that has the entry. */
  readonly owner?: Uint8Array;
}

function problemOf(
  kind: IndexProblem['kind'],
  index: StoredIndex | undefined,
  id: Uint8Array,
  message: string,
): IndexProblem {
  const keyBytes = ownCopy(asBuffer(id));
  return { kind, index: index?.name ?? null, key: keyBytes.toString(), keyBytes, message };
}

/** Returns whether the document `id` exists and should have the entry `key`. */
async function hasEntry(
  reader: Reader,
  index: StoredIndex,
  id: Uint8Array,
  key: Uint8Array,
): Promise<boolean> {
  if (!isDocumentId(id)) return false;
  return entriesOf([index], id, await reader.get(documentKey(id))).entries.has(toLatin1(key));
}

/** Finds the problems that the documents with these stored keys have in the selected indexes. */
export async function inspectDocuments(
  reader: Reader,
  catalog: Catalog,
  keys: readonly Uint8Array[],
  isSelected: (index: StoredIndex) => boolean,
): Promise<Finding[]> {
  const read = async (source: Uint8Array) => {
    const id = idOf(source);
    const { entries, refusals } = entriesOf(catalog.indexes, id, await reader.get(source));
    const wanted = [...entries.values()].filter(({ index }) => isSelected(index));
    return {
      source,
      id,
      refusals,
      wanted,
      stored: await Promise.all(wanted.map(({ key }) => reader.get(key))),
    };
  };
  const findings: Finding[] = [];
  // The first document that lacks an entry would get it, so a second one is a duplicate.
  const newOwners = new Map<string, Uint8Array>();
  const documents = await Promise.all(keys.filter((key) => isDocumentId(idOf(key))).map(read));
  for (const { source, id, refusals, wanted, stored } of documents) {
    for (const refusal of refusals.filter(({ index }) => isSelected(index)))
      findings.push({
        source,
        problem: problemOf('unindexable', refusal.index, id, describeRefusal(refusal)),
      });
    for (const [at, { index, key }] of wanted.entries()) {
      const { found, value } = stored[at]!;
      if (found && asBuffer(value).equals(id)) continue;
      const owner =
        found && (await hasEntry(reader, index, value, key)) ? value : newOwners.get(toLatin1(key));
      if (owner === undefined) {
        newOwners.set(toLatin1(key), id);
        const message = `the index "${index.name}" lacks an entry of the document`;
        findings.push({ source, entry: key, problem: problemOf('missing', index, id, message) });
      } else {
        const problem = problemOf('duplicate', index, id, describeDuplicate(index));
        findings.push({ source, owner, problem: { ...problem, otherKey: asBuffer(owner).toString() } });
      }
    }
  }
  return findings;
}

/** Finds the entries among these stored keys that match no document. It ignores those of dropped indexes. */
export async function inspectEntries(
  reader: Reader,
  { indexes, dropped }: Catalog,
  keys: readonly Uint8Array[],
): Promise<Finding[]> {
  const inspect = async (key: Uint8Array): Promise<Finding[]> => {
    const generation = generationOf(key);
    if (dropped.includes(generation)) return [];
    const index = indexes.find((each) => each.generation === generation);
    const { found, value: id } = await reader.get(key);
    if (!found || (index !== undefined && (await hasEntry(reader, index, id, key)))) return [];
    const subject = index === undefined ? 'an unknown index' : `the index "${index.name}"`;
    const message = `${subject} has an entry that does not match the document`;
    return [{ source: key, entry: key, problem: problemOf('extra', index, id, message) }];
  };
  return (await Promise.all(keys.map(inspect))).flat();
}

/** Writes the missing entries and deletes the extra ones, in the transaction that has found them. */
export function repairEntries(store: TransactionStore, findings: readonly Finding[]): void {
  for (const { problem, entry } of findings) {
    if (entry === undefined) continue;
    if (problem.kind === 'missing') store.put(entry, problem.keyBytes);
    else store.delete(entry);
  }
}
