/**
 * Finds the keyspaces that programs have changed since an import was interrupted. The import may have written any rows after
 * its checkpoint, so the keyspaces are compared with the whole file.
 * INVARIANT: a keyspace counts as unused only if it has the rows before the checkpoint, and nothing but rows of the file.
 */

import { type KeyspaceContext, mapBounded } from '../client/context/index.ts';
import { rangeOf } from '../client/ranges/index.ts';
import { countRows } from '../client/scans/index.ts';
import { getStored } from '../client/stored-values/index.ts';
import { bytesEqual } from '../common/bytes/bytes.ts';
import type { Row } from './export-row.ts';
import type { Input } from './input.ts';
import type { Position } from './line-splitter.ts';
import { RowTally } from './row-tally.ts';
import { retarget, type TargetFlags } from './target-keyspace.ts';

/** The most rows that are held in memory and compared together, and the size at which fewer are. */
const ROWS_AT_A_TIME = 256;
const BYTES_AT_A_TIME = 8 * 1024 * 1024;

/** Reads `input` from its beginning, and resolves with those of `keyspaces` that were used. Rejects with the errors of a read. */
export async function findUsedKeyspaces(
  context: KeyspaceContext,
  keyspaces: readonly string[],
  input: Input,
  done: Position,
  flags: TargetFlags,
): Promise<Set<string>> {
  const used = new Set<string>();
  /** The number of rows that each keyspace has as the file has them. */
  const matches = new Map(keyspaces.map((name) => [name, 0]));
  const compare = async ([name, row, isDone]: readonly [string, Row, boolean]): Promise<void> => {
    const { found, value, codec } = await getStored({ ...context, name }, row.key, {});
    if (found && codec === row.codec && bytesEqual(value, row.value))
      matches.set(name, matches.get(name)! + 1);
    else if (found || (isDone && (row.expiresAt === 0 || row.expiresAt > Date.now()))) used.add(name);
  };
  const waiting: [string, Row, boolean][] = [];
  let waitingBytes = 0;
  const tally = new RowTally(input, {});
  try {
    for await (const line of input.lines) {
      const read = tally.skip(line);
      const row = read === null || read.idempotencyKey !== undefined ? null : retarget(read, flags);
      const name = row?.keyspace ?? context.name;
      if (row === null || !matches.has(name) || used.has(name)) continue;
      waiting.push([name, row, line.end <= done.end]);
      waitingBytes += row.value.length;
      if (waiting.length < ROWS_AT_A_TIME && waitingBytes < BYTES_AT_A_TIME) continue;
      await mapBounded(waiting.splice(0), compare);
      waitingBytes = 0;
    }
  } finally {
    input.close();
  }
  await mapBounded(waiting, compare);
  // Count last, so that a key that expires meanwhile is not taken for a foreign one.
  for (const [name, count] of matches)
    if ((await countRows({ ...context, name }, '', {}, rangeOf)) > count) used.add(name);
  return used;
}
