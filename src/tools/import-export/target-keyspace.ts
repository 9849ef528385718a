/**
 * Decides into which keyspace an import writes each row. A row of `export --all-keyspaces` names its
 * keyspace. Every other row goes to the keyspace of `--keyspace`.
 * INVARIANT: Rows that name different keyspaces are never written to the same keyspace.
 */
import { RingkeepError } from '../../common/errors.ts';
import type { Row } from './export-row.ts';

/** The options of `ringkeep import` that select keyspaces. */
export interface TargetFlags {
  /** The value of `--keyspace`, if the user passed that option. The empty name is the default keyspace. */
  readonly toKeyspace?: string;
  /** The only keyspace whose rows are restored. */
  readonly fromKeyspace?: string;
}

/** Reports that the keyspace options do not fit the input. It stops the import, unlike a bad line. */
export class KeyspaceMismatchError extends RingkeepError {
  constructor(message: string) {
    super('INVALID_ARGUMENT', message);
  }
}

/** Creates the error for a `--from-keyspace` that has excluded every row, as a misspelt name does. */
export function missingKeyspaceError(inputName: string, { fromKeyspace }: TargetFlags): RingkeepError {
  const name = JSON.stringify(fromKeyspace);
  return new KeyspaceMismatchError(`${inputName} has no rows of the keyspace ${name}; check --from-keyspace`);
}

/**
 * Returns the row to write, or null if `--from-keyspace` excludes the row. If the result names no keyspace,
 * it goes to the keyspace of `--keyspace`.
 * @throws KeyspaceMismatchError
 */
export function retarget(row: Row, { toKeyspace, fromKeyspace }: TargetFlags): Row | null {
  if (fromKeyspace === undefined) {
    if (row.keyspace === undefined || toKeyspace === undefined) return row;
    const content = row.lost === undefined ? 'is an export' : 'has the lost writes';
    throw new KeyspaceMismatchError(
      `the input ${content} of all keyspaces, which --keyspace would merge; omit --keyspace to restore ` +
        "them all, or choose one with --from-keyspace NAME ('' is the default keyspace)",
    );
  }
  if (row.keyspace === undefined)
    throw new KeyspaceMismatchError(
      '--from-keyspace needs the output of `export --all-keyspaces`, but this input names no keyspaces',
    );
  if (row.keyspace !== fromKeyspace) return null;
  return toKeyspace === undefined ? row : { ...row, keyspace: toKeyspace };
}
