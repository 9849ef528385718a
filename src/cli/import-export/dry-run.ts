/**
 * Implements `import --dry-run`, which prints the first records as they would be stored. It needs no cluster
 * and writes no file.
 */
import { NameTable } from '../../backup/index.ts';
import { CODEC_TAGS } from '../../client/calls/index.ts';
import { RingkeepError } from '../../common/errors.ts';
import { CODEC_COUNTER, keyJson } from '../../common/text/text.ts';
import { type BadLine, badLineOf, formatBadLine } from '../../import-export/bad-line.ts';
import { deleteIfExpired, formatRowValue, type Row } from '../../import-export/export-row.ts';
import type { Input } from '../../import-export/input.ts';
import { readTransactions } from '../../import-export/lost-input.ts';
import { CAUSES, whyUnsafe } from '../../import-export/lost-rules.ts';
import { RowTally } from '../../import-export/row-tally.ts';
import type { RunFlags } from '../../import-export/run.ts';
import { SecondHeaderError } from '../../import-export/table.ts';
import {
  KeyspaceMismatchError,
  missingKeyspaceError,
  retarget,
} from '../../import-export/target-keyspace.ts';
import { whyWithheld } from '../../import-export/withheld-rows.ts';
import { EXIT, escapeJsonControls, print, printJson, printNote } from '../base/index.ts';

const RECORDS = 10;
const CODECS = Object.entries({ ...CODEC_TAGS, counter: CODEC_COUNTER });

function rowText(line: number, row: Row, json: boolean): string {
  const [key, value] = [keyJson(row.key), formatRowValue(row).source];
  const codec = CODECS.find(([, tag]) => tag === row.codec)?.[0] ?? `tag ${row.codec}`;
  const keyspace = JSON.stringify(row.keyspace);
  const until = row.expiresAt === 0 ? '' : `\tuntil ${new Date(row.expiresAt).toJSON()}`;
  const isDeletion = row.lost === 'delete';
  const content = isDeletion ? 'deleted' : `${codec}\t${value}${until}`;
  if (!json) return `${keyspace ? `${keyspace}\t` : ''}${key}\t${content}`;
  const expiry = row.expiresAt === 0 ? '' : `,"expiresAt":${row.expiresAt}`;
  const head = `"line":${line}${keyspace ? `,"keyspace":${keyspace}` : ''}`;
  if (isDeletion) return `{${head},"key":${key},"deleted":true}`;
  return `{${head},"key":${key},"codec":"${codec}","value":${value}${expiry}}`;
}

/**
 * Prints the input's first records. Resolves with the exit status, which is 1 if any of them would be
 * rejected, or if they are all that an incomplete export has.
 */
export async function dryRun(input: Input, flags: RunFlags & { readonly json: boolean }): Promise<number> {
  const { json } = flags;
  const tally = new RowTally(input, flags);
  let [good, bad, excluded] = [0, 0, 0];
  for await (const line of input.lines) {
    try {
      const read = tally.rowOf(line);
      const row = read && retarget(read, flags);
      if (read !== null && row === null) excluded++;
      if (row === null || row.idempotencyKey !== undefined) continue;
      good++;
      const warning = whyWithheld(row, flags);
      if (warning !== null) flags.warn(warning);
      else await print(escapeJsonControls(rowText(line.number, deleteIfExpired(row, Date.now()), json)));
    } catch (error) {
      const isFatal = error instanceof SecondHeaderError || error instanceof KeyspaceMismatchError;
      if (isFatal || !(error instanceof RingkeepError)) throw error;
      bad++;
      if (json) await printJson(badLineOf(line, error));
      else printNote(formatBadLine(badLineOf(line, error)));
    }
    if (good + bad === RECORDS) break;
  }
  if (excluded > 0 && good === 0 && bad < RECORDS) throw missingKeyspaceError(input.name, flags);
  const incomplete = good + bad === RECORDS || flags.partial ? null : tally.findIncomplete();
  if (incomplete !== null) flags.warn(incomplete.message);
  if (!json)
    printNote(
      `nothing was written${good + bad === RECORDS ? `; only the first ${RECORDS} records were read` : ''}`,
    );
  return bad > 0 || incomplete !== null ? EXIT.FAILED : EXIT.OK;
}

/**
 * Prints the first lost writes that an import would apply, unless the cluster's values forbid it, and warns of all that it would
 * leave out in any case. Resolves with the exit status, which is 1 if a line is invalid.
 */
export async function dryRunLost(
  input: Input,
  flags: RunFlags & { readonly json: boolean },
): Promise<number> {
  const { json } = flags;
  const bad: BadLine[] = [];
  const onBadLine = (line: BadLine): void => {
    if (bad.length < RECORDS) bad.push(line);
  };
  using accepted = new NameTable();
  let [shown, selected, excluded] = [0, 0, 0];
  for await (const transaction of readTransactions(input, onBadLine)) {
    const rows = transaction.rows.map((row) => retarget(row, flags));
    if (rows.every((row) => row === null)) {
      excluded++;
      continue;
    }
    selected++;
    const isDependent = transaction.rows.some(
      ({ origin: { follows } }) => follows !== undefined && !accepted.has(follows),
    );
    const cause = whyUnsafe(transaction, flags, Date.now()) ?? (isDependent ? 'dependent' : null);
    if (cause !== null) {
      flags.warn(`warning: transactions are left out, because ${CAUSES[cause]}`);
      continue;
    }
    accepted.add(transaction.id);
    for (const [at, row] of rows.entries())
      if (shown++ < RECORDS)
        await print(
          escapeJsonControls(rowText(transaction.lines[at]!.number, deleteIfExpired(row!, Date.now()), json)),
        );
  }
  for (const line of bad)
    if (json) await printJson(line);
    else printNote(formatBadLine(line));
  if (excluded > 0 && selected === 0) throw missingKeyspaceError(input.name, flags);
  if (!json)
    printNote(`nothing was written${shown > RECORDS ? `; only the first ${RECORDS} records are shown` : ''}`);
  return bad.length > 0 ? EXIT.FAILED : EXIT.OK;
}
