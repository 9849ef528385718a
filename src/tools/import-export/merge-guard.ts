/**
 * Stops an import that would break a queue, a consumer group, a collection or shared data (merge-rules.ts).
 * INVARIANT: the keyspaces that have keys are listed before the first write, and a file is refused before it. A pipe
 * cannot be read twice, so it is refused at the first row of such a keyspace.
 * INVARIANT: a refused import leaves no checkpoint, so one that resumes has put the existing keys there itself.
 */

import { type KeyspaceContext, listKeyspaces } from '../../client/features/index.ts';
import { asBuffer, toLatin1 } from '../../common/bytes.ts';
import { RingkeepError } from '../../common/errors.ts';
import { isFields } from '../../common/json-shape.ts';
import { parseJson } from '../../common/json-source.ts';
import { belongsToRegions, managedIn } from '../../common/managed-keyspaces.ts';
import { invalidArgument } from '../shared/index.ts';
import type { ReaderOptions } from './formats.ts';
import type { ImporterOptions } from './importer.ts';
import { type Input, openInput } from './input.ts';
import { whyRegionsAreKept } from './link-state.ts';
import { describeGuarded, describeHazard, type Hazard, hazardOf, isGuarded } from './merge-rules.ts';
import { RowTally } from './row-tally.ts';
import type { ImportStart, RunFlags } from './run.ts';
import { KeyspaceMismatchError } from './target-keyspace.ts';

type Put = ImporterOptions['put'];

/** The options that affect the guard. */
export interface MergeFlags extends RunFlags, ReaderOptions {
  readonly warn: RunFlags['warn'];
  readonly keyspace: string;
  /** The keyspace that the first row of the input names. */
  readonly source?: string | undefined;
}

const ADVICE: Readonly<Record<Hazard, string>> = {
  part: 'Import a whole export of that kind of keyspace, or choose an ordinary --keyspace. --merge-managed writes the keys anyway',
  merge:
    'Import into an empty cluster, or choose keyspaces without keys with --from-keyspace and --keyspace. --merge-managed ' +
    'merges anyway, which is safe if it finishes an interrupted import that no program has used',
  replay:
    'Import into an empty cluster, or name each keyspace with --from-keyspace. --merge-managed imports everything anyway, ' +
    'which is safe if no message of the export was handled in this cluster',
};

class MergeRefusal extends KeyspaceMismatchError {}

function describeRecords(keyspace: string): string {
  return `${describeGuarded(keyspace)} does not recognize plain keys; write the records with the SDK, or import them into an ordinary keyspace`;
}

function isForeignToCollection(keyspace: string, key: Uint8Array): boolean {
  return (
    managedIn(keyspace)?.kind === 'collection' && !/^(indexes$|doc:|index:|build:|@)/.test(toLatin1(key))
  );
}

/** Returns the keyspace that the first lines of an export name, if they name one. */
export function keyspaceNamedIn(firstLines: readonly string[]): string | undefined {
  for (const fields of firstLines.map((line) => parseJson(line)))
    if (isFields(fields) && typeof fields.keyspace === 'string') return fields.keyspace;
  return undefined;
}

/** Throws INVALID_ARGUMENT if the user's own records would go to a keyspace whose keys the SDK lays out. */
export function refuseRecords({ key, oldExport, keyspace }: MergeFlags): void {
  if ((key === undefined && !oldExport) || !isGuarded(keyspace)) return;
  throw invalidArgument(`nothing was imported, because ${describeRecords(keyspace)}`);
}

/** Throws INVALID_ARGUMENT if the options direct lost writes to a keyspace that they can break. */
export function refuseLostMerge({ fromKeyspace, toKeyspace = fromKeyspace, mergeManaged }: RunFlags): void {
  if (mergeManaged || toKeyspace === undefined || !isGuarded(toKeyspace)) return;
  if (toKeyspace === fromKeyspace && managedIn(toKeyspace)?.kind === 'collection') return;
  throw invalidArgument(
    `nothing was imported, because this ${describeHazard(toKeyspace, 'part')} Repeat the lost calls, or pass --merge-managed`,
  );
}

/** Yields the guarded keyspaces that the rows of an export file name, and `fallback` if they name none. */
async function* guardedKeyspacesIn(
  file: string,
  fallback: string,
  flags: MergeFlags,
): AsyncGenerator<string> {
  const input = await openInput(file, flags);
  let hasRow = false;
  try {
    for await (const line of input.lines) {
      // Parsing every line would double the time of the import.
      if (hasRow && !(line.bytes && asBuffer(line.bytes).includes('"@'))) continue;
      let row: ReturnType<typeof input.rowOf> = null;
      try {
        row = input.rowOf(line);
      } catch (error) {
        // The import itself reports the line.
        if (!(error instanceof RingkeepError)) throw error;
      }
      if (row === null) continue;
      hasRow = true;
      const { keyspace = fallback } = row;
      if (isGuarded(keyspace)) yield keyspace;
      if (row.keyspace === undefined) return;
    }
  } finally {
    input.close();
  }
}

/** Resolves with whether an input may lack rows of its export. A pipe cannot be checked in advance. */
async function mayLackRows({ name, size }: Input, flags: MergeFlags): Promise<boolean> {
  if (size === null) return true;
  const input = await openInput(name, flags);
  const tally = new RowTally(input, flags);
  try {
    for await (const line of input.lines) tally.skip(line);
  } finally {
    input.close();
  }
  return tally.findIncomplete() !== null;
}

/**
 * Calls `run` with a function that writes rows with `put`, and resolves with its result.
 * @throws RingkeepError INVALID_ARGUMENT if the import would break a keyspace, and the errors of a scan
 */
export async function guardingMerges<R>(
  put: Put,
  context: KeyspaceContext,
  { input, done, checkpoint }: ImportStart,
  flags: MergeFlags,
  run: (put: Put) => Promise<R>,
): Promise<R> {
  const { fromKeyspace, mergeManaged } = flags;
  const named = flags.toKeyspace ?? fromKeyspace;
  const isExport = flags.key === undefined && !flags.oldExport && flags.omissions === undefined;
  if (!isExport || (named !== undefined && !isGuarded(named))) return run(put);
  const occupied = new Set(done.end > 0 ? [] : await listKeyspaces(context, {}));
  // An import into a region needs --partial for a whole export too.
  const isPart = flags.partial === true && (await mayLackRows(input, flags));
  const accepted = new Set<string>();
  const refusalOf = (keyspace: string, outcome: string): MergeRefusal | undefined => {
    if (!isGuarded(keyspace) || accepted.has(keyspace)) return undefined;
    const arrival = {
      keyspace,
      source: named === undefined ? keyspace : (fromKeyspace ?? flags.source ?? keyspace),
      isPart,
      isNamed: named !== undefined,
    };
    const hazard = hazardOf(arrival, occupied);
    if (hazard !== null && !mergeManaged)
      return new MergeRefusal(
        `${outcome}, because this ${describeHazard(keyspace, hazard)} ${ADVICE[hazard]}`,
      );
    if (hazard !== null) flags.warn(`warning: this ${describeHazard(keyspace, hazard)}`);
    accepted.add(keyspace);
    return undefined;
  };
  const check = (keyspace: string): void => {
    const refusal = refusalOf(keyspace, 'nothing was imported');
    if (refusal !== undefined) throw refusal;
  };
  try {
    if (named !== undefined) check(named);
    else if (input.size !== null && !mergeManaged && (isPart || occupied.size > 0)) {
      let keepsRegions: boolean | undefined;
      for await (const keyspace of guardedKeyspacesIn(input.name, context.name, flags)) {
        if (belongsToRegions(keyspace)) keepsRegions ??= (await whyRegionsAreKept(context)) !== null;
        if (!(keepsRegions && belongsToRegions(keyspace))) check(keyspace);
      }
    }
    return await run((row, ttlMs, onDone) => {
      const { keyspace = context.name } = row;
      // An older export does not name its keyspace, so only its keys show that it is not of a collection.
      if (row.keyspace === undefined && !mergeManaged && isForeignToCollection(keyspace, row.key))
        return onDone(new MergeRefusal(`the import has stopped, because ${describeRecords(keyspace)}`));
      const refusal = refusalOf(keyspace, 'the import has stopped');
      if (refusal === undefined) put(row, ttlMs, onDone);
      else onDone(refusal);
    });
  } catch (error) {
    if (error instanceof MergeRefusal) checkpoint?.remove();
    input.close();
    throw error;
  }
}
