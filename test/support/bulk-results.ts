/** Reads the results of a bulk call in which items may fail. */
import { BulkError, type PutResult } from '../../src/client/index.ts';

/** Resolves with the result of each item, whether the call resolves or rejects with a BulkError. */
export async function resultsOf(call: Promise<readonly PutResult[]>): Promise<readonly PutResult[]> {
  try {
    return await call;
  } catch (error) {
    if (error instanceof BulkError) return error.results;
    throw error;
  }
}
