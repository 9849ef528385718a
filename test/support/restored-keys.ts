/** Reads what a restore would write, without a cluster. */
import {
  choosePoint,
  type Moment,
  type Repository,
  RestoredState,
  readCatalog,
  Selection,
  splitName,
} from '../../src/backup/index.ts';
import { toScannedEntry } from '../../src/client/features/index.ts';

/** The keys of a cluster, named `KEYSPACE/KEY`. */
export type Keys = Map<string, { readonly value: unknown; readonly expiresAt: number | null }>;

/** Resolves with the keys of a moment, including the expired ones, and the time up to which the restore is complete. */
export async function readRestoredKeys(
  repository: Repository,
  moment: Moment,
  options: { readonly isSalvage?: boolean; readonly sortBytes?: number } = {},
): Promise<{ keys: Keys; time: number }> {
  const point = choosePoint(await readCatalog(repository), moment);
  const state = await RestoredState.load(repository, point, { selection: new Selection(), ...options });
  const keys: Keys = new Map();
  try {
    for (const partition of state.partitions)
      for await (const rows of state.rows(partition))
        for (const row of rows) {
          const name = splitName(row.name);
          const { key, value, expiresAt } = toScannedEntry({ ...row, ...name });
          keys.set(`${name.keyspace}/${key}`, { value, expiresAt });
        }
    return { keys, time: state.time };
  } finally {
    await state.close();
  }
}
