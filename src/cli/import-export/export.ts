/**
 * The command `export`: every value of a keyspace as JSON Lines, partition after partition. Each page is a
 * linearizable read; all of them together are no snapshot.
 * INVARIANT: a file has its name only once it is complete.
 */
import { existsSync } from 'node:fs';
import { rename, rm, stat, writeFile } from 'node:fs/promises';
import type { Command } from 'commander';
import type { RingkeepClient, ScanRow } from '../../client/index.ts';
import {
  type KeyspaceFlags,
  note,
  requireWritable,
  withClient,
  withKeyspace,
  write,
} from '../shared/index.ts';
import { type Row, rowLine, valueLine } from './export-row.ts';

interface ExportFlags extends KeyspaceFlags {
  readonly withKeys: boolean;
}

/** One partition's page may have to wait for a failover. */
const TIMEOUT_MS = 60_000;

/** Yields the lines of an export, a page at a time. */
export async function* exportLines(
  client: RingkeepClient,
  flags: Pick<ExportFlags, 'keyspace' | 'withKeys'>,
): AsyncGenerator<string> {
  const partitions = await client.partitions();
  const lineOf = (row: ScanRow & Row): string => `${flags.withKeys ? rowLine(row) : valueLine(row)}\n`;
  let rows = 0;
  // Which row is the last one is known only later.
  let held: ScanRow[] = [];
  for (let partition = 0; partition < partitions; partition++) {
    for await (const page of client.pages({ partition, keyspace: flags.keyspace })) {
      rows += page.rows.length;
      const ready = [...held, ...page.rows];
      held = flags.withKeys ? ready.splice(-1) : [];
      if (ready.length > 0) yield ready.map(lineOf).join('');
    }
  }
  for (const last of held) yield lineOf({ ...last, rows });
}

async function isSpecial(path: string): Promise<boolean> {
  try {
    return path.startsWith('/dev/fd/') || !(await stat(path)).isFile();
  } catch {
    return false;
  }
}

async function writeFileWhole(path: string, pieces: AsyncIterable<string>): Promise<void> {
  // A device or pipe has no name to be moved to.
  const direct = await isSpecial(path);
  const target = direct ? path : `${path}.part`;
  try {
    await writeFile(target, pieces, { flush: !direct });
    if (!direct) await rename(target, path);
  } catch (error) {
    if (!direct) await rm(target, { force: true });
    throw error;
  }
}

async function runExport(file: string, flags: ExportFlags): Promise<void> {
  // Of a file that is there, only the folder has to be writable.
  if (file !== '-' && !existsSync(file)) requireWritable(file);
  await withClient(flags, async (client) => {
    let rows = 0;
    const counted = async function* () {
      for await (const piece of exportLines(client, flags)) {
        for (let at = piece.indexOf('\n'); at >= 0; at = piece.indexOf('\n', at + 1)) rows++;
        yield piece;
      }
    };
    if (file !== '-') await writeFileWhole(file, counted());
    else for await (const piece of counted()) await write(piece);
    if (flags.json) note(JSON.stringify({ event: 'exported', rows }));
    else if (file !== '-') note(`exported ${rows.toLocaleString('en')} values to ${file}`);
  });
}

/** Adds the command `export`. */
export function addExportCommand(program: Command): void {
  withKeyspace(program.command('export'), TIMEOUT_MS)
    .description('print the values of a keyspace as JSON Lines')
    .argument('[file]', 'where to write; - is stdout', '-')
    .option('--with-keys', 'a backup: keys, values, and all else that `import` restores them by', false)
    .addHelpText(
      'after',
      '\nThe output is always JSON Lines; --json adds a last line on stderr with the number of rows.\n' +
        'Bytes are printed as {"$base64": "..."}.\n' +
        '\nExamples:\n  ringkeep export users.jsonl --keyspace users\n  ringkeep export --with-keys | gzip > backup.jsonl.gz\n',
    )
    .action((file: string, flags: ExportFlags) => runExport(file === '/dev/stdout' ? '-' : file, flags));
}
