/**
 * Implements `ringkeep import`: defines its options, and determines whether the import starts at the
 * beginning of its input or resumes from a checkpoint file.
 */

import { existsSync } from 'node:fs';
import { type Command, InvalidArgumentError, Option } from 'commander';
import { BulkLoader } from '../../client/bulk/index.ts';
import { forBulkCommand } from '../../client/context/index.ts';
import type { Ack } from '../../client/index.ts';
import { isJson } from '../../common/text/json-source.ts';
import { isEncoding } from '../../common/text/stream-decoder.ts';
import { Checkpoint, NO_PROGRESS } from '../../import-export/checkpoint.ts';
import { EXPORT_MARKER, LOST_FORMAT } from '../../import-export/export-row.ts';
import { surveyExport } from '../../import-export/export-survey.ts';
import { FORMATS } from '../../import-export/formats.ts';
import { withIdempotencyRows } from '../../import-export/idempotency-rows.ts';
import type { ImporterOptions } from '../../import-export/importer.ts';
import { firstLines, type Input, isInputFile, openInput, skipTo } from '../../import-export/input.ts';
import { refuseLinkedKeyspace } from '../../import-export/link-state.ts';
import { lostFormatOf } from '../../import-export/lost-input.ts';
import { LostRun } from '../../import-export/lost-run.ts';
import {
  guardingMerges,
  keyspaceNamedIn,
  type MergeFlags,
  refuseLostMerge,
  refuseRecords,
} from '../../import-export/merge-guard.ts';
import { MERGE_MANAGED_HELP } from '../../import-export/merge-rules.ts';
import { replaying } from '../../import-export/replay.ts';
import { RowTally } from '../../import-export/row-tally.ts';
import { ImportRun, type ImportStart } from '../../import-export/run.ts';
import { fieldNamesOf, formatNames } from '../../import-export/table.ts';
import { findOmissions, withLostWrites } from '../../import-export/withheld-rows.ts';
import {
  ackOption,
  declareCommand,
  type Effects,
  EXIT,
  inKeyspace,
  integerParser,
  invalidArgument,
  type KeyOperations,
  type KeyspaceFlags,
  type PriorityFlags,
  printNote,
  priorityOption,
  type SetStatus,
  withClient,
  withFlagForEmpty,
  withKeyspace,
} from '../base/index.ts';
import { dryRun, dryRunLost } from './dry-run.ts';
import { createImportReporter, createWarnOnce, reportIncomplete } from './import-report.ts';

interface ImportFlags extends PriorityFlags, KeyspaceFlags, MergeFlags {
  readonly ack?: Ack;
  readonly dryRun?: boolean;
}

/** The default timeout of one write. It is long enough to cover several failovers. */
const TIMEOUT_MS = 60_000;
/** The number of keyspaces for which a `BulkLoader` is kept, which bounds the memory of a restore. */
const LOADERS_MAX = 1_024;

const STATUSES = { complete: EXIT.OK, partial: EXIT.FAILED, interrupted: EXIT.INTERRUPTED } as const;

const HELP = `
Format, gzip, delimiter and header are detected from the content, and UTF-16 from its byte order mark. Cells of a table are stored as text.
A key is text or a whole number below 2^53 in plain digits. The last record of a key wins.
To resume an interrupted import of a file, run the same command again.
The status is 1 if any line was left out as bad, by this run or an earlier one of the same import,
or if rows of an export are missing. Such a file is refused before anything is written.

Examples:
  ringkeep import users.jsonl.gz --key id --keyspace users
  ringkeep import customers.csv --key email --encoding windows-1252 --dry-run
  ringkeep import mongoexport.json --key '_id.$oid'
  ringkeep import copy.tsv --key id --columns id,name --escapes
  ringkeep import users.jsonl --keyspace copy        # an export of one keyspace, under another name
  ringkeep import backup.jsonl                       # an export, into the keyspaces that it came from
  ringkeep import lost.jsonl --context us            # output of standby rejoin
`;

/** Returns a function that writes each row to its own keyspace, or to that of `keys` if it names none. */
function createWriter({ context }: KeyOperations, { ack }: ImportFlags): ImporterOptions['put'] {
  const loaders = new Map<string, BulkLoader>();
  return ({ keyspace: name = context.name, key, value, codec }, ttlMs, onDone) => {
    if (!loaders.has(name)) {
      // A loader that is dropped here still finishes its pending writes.
      if (loaders.size === LOADERS_MAX) loaders.clear();
      loaders.set(name, new BulkLoader({ ...forBulkCommand(context), name }, ack));
    }
    loaders.get(name)!.put(key, { value, codec, ttlMs: ttlMs ?? 0 }, onDone);
  };
}

/**
 * Opens the input of an import without `--key`. Reports a usage error unless the input is a Ringkeep export.
 */
async function openExport(file: string, flags: ImportFlags, command: Command): Promise<Input> {
  if (file !== '-' && !existsSync(file))
    command.error(`error: there is no file ${file}; name an export, or a file of records and their --key`);
  const [lines, input] = await firstLines(await openInput(file, flags));
  if (
    input.header === null &&
    (lines.length === 0 || lines.some((line) => line.includes(`"${EXPORT_MARKER}"`)))
  )
    return input;
  const record = lines.find((line) => line.trimStart().startsWith('{') && isJson(line)) ?? '{}';
  const names = input.header === null ? Object.keys(JSON.parse(record)) : fieldNamesOf(input.header);
  if (names.join() === 'key,value,version')
    command.error(
      `error: ${input.name} looks like an old export: --old-export restores its values, --key key stores whole lines`,
    );
  return command.error(
    `error: name the field that is the key with --key <field>; ${input.name} has ${formatNames(names)}`,
  );
}

async function openCheckpoint(input: Input, flags: ImportFlags): Promise<Checkpoint | null> {
  const { resume, keyspace, key = '', codec, format, delimiter, quotes, headerLine, oldExport } = flags;
  if (resume === false || (resume === true && input.size === null)) return null;
  // Get the cluster id from the client's connection, because only administrators may request the cluster
  // status.
  const cluster = await withClient(flags, async ({ context }) => context.cluster.clusterId);
  const table = [delimiter, quotes, headerLine, flags.escapes ? 'escapes' : '', flags.columns];
  const source =
    flags.fromKeyspace === undefined ? '' : JSON.stringify([flags.fromKeyspace, flags.toKeyspace]);
  const target = flags.toKeyspace === '' ? 'default' : '';
  const reading = [format, ...table, oldExport && 'old', source, target].join('');
  const path = resume === true ? `${input.name}.ringkeep-import` : resume;
  return new Checkpoint(path, { cluster, keyspace, key, codec, reading });
}

async function findStart(input: Input, flags: ImportFlags): Promise<ImportStart> {
  const checkpoint = await openCheckpoint(input, flags);
  const done = checkpoint?.read() ?? NO_PROGRESS;
  const tally = new RowTally(input, flags);
  if (done.end === 0) return { input, done, checkpoint, tally };
  if (await skipTo(input, done, (line) => tally.skip(line))) {
    const bad = done.bad === 0 ? '' : `, ${done.bad + (done.furtherLines ?? 0)} bad lines left out so far`;
    if (!flags.json) printNote(`resuming after line ${done.number} (${checkpoint?.path})${bad}`);
    return { input, done, checkpoint, tally };
  }
  input.close();
  if (input.size === null) {
    const text =
      `${input.name} does not begin as it did when the import was interrupted; ` +
      `remove ${checkpoint?.path} to start over`;
    throw invalidArgument(text);
  }
  if (!flags.json) printNote(`${input.name} has changed; starting from its beginning`);
  const reopened = await openInput(input.name, flags);
  return { input: reopened, done: NO_PROGRESS, checkpoint, tally: new RowTally(reopened, flags) };
}

async function importRows(input: Input, flags: ImportFlags): Promise<number> {
  const survey = await surveyExport(input, flags);
  if (survey?.incomplete && !flags.partial) {
    input.close();
    await reportIncomplete(survey.incomplete, flags);
    return EXIT.FAILED;
  }
  if (flags.dryRun) return dryRun(input, flags);
  const start = await findStart(input, flags);
  return inKeyspace(
    flags,
    async (keys, client) => {
      const { context } = keys;
      await refuseLinkedKeyspace(context, flags.toKeyspace ?? flags.fromKeyspace ?? flags.keyspace);
      const put = withIdempotencyRows(
        withLostWrites(createWriter(keys, flags), context, flags),
        client,
        flags,
      );
      const reporter = createImportReporter(flags.json, input.header !== null);
      return guardingMerges(
        put,
        context,
        start,
        { ...flags, survey },
        async (guarded) => STATUSES[await new ImportRun(guarded, context, start, flags, reporter).run()],
      );
    },
    { priority: flags.priority },
  );
}

async function importTransactions(open: () => Promise<Input>, flags: ImportFlags): Promise<number> {
  if (flags.dryRun) return dryRunLost(await open(), flags);
  return inKeyspace(
    flags,
    async ({ context }) => {
      await refuseLinkedKeyspace(context, flags.toKeyspace ?? flags.fromKeyspace ?? flags.keyspace);
      return STATUSES[await new LostRun(context, open, flags, createImportReporter(flags.json, false)).run()];
    },
    { priority: flags.priority },
  );
}

async function runImport(file: string, flags: ImportFlags, command: Command): Promise<number> {
  const { key, oldExport, rejected, warn } = flags;
  if (flags.escapes && flags.quotes)
    command.error('error: --escapes reads quotes as text, so it cannot be used with --quotes');
  refuseRecords(flags);
  const input = await (key === undefined && !oldExport
    ? openExport(file, flags, command)
    : openInput(file, flags));
  if (rejected !== undefined && isInputFile(file, rejected))
    command.error('error: --rejected would overwrite the input; name another file');
  const headerAt = input.header?.line.number ?? 1;
  if (headerAt > 1) warn(`line ${headerAt} is the header; the lines above it are skipped`);
  if (key !== undefined || oldExport) return importRows(input, flags);
  const [lines, whole] = await firstLines(input);
  const lostFormat = lostFormatOf(lines);
  if (lostFormat === null) return importRows(whole, { ...flags, source: keyspaceNamedIn(lines) });
  return replaying(whole, flags, async (open) => {
    refuseLostMerge(flags);
    if (lostFormat === LOST_FORMAT) return importTransactions(open, flags);
    const omissions = await findOmissions(await open(), flags);
    return importRows(await open(), { ...flags, omissions });
  });
}

function parseEncoding(text: string): string {
  if (isEncoding(text)) return text.toLowerCase();
  throw new InvalidArgumentError(
    'Name one such as windows-1252, windows-1251, cp850, macroman, shift_jis or utf-16le.',
  );
}

function parseDelimiter(text: string): string {
  if (text === 'tab' || text === '\\t') return '\t';
  if (/^[^"\r\n\u0080-\uffff]$/.test(text)) return text;
  throw new InvalidArgumentError('It must be one ASCII character, or the word tab.');
}

function parseColumns(text: string): string[] {
  const names = text.split(',').map((name) => name.trim());
  if (!names.includes('') && new Set(names).size === names.length) return names;
  throw new InvalidArgumentError('Give each column a different name, as in id,name,price.');
}

const EFFECTS: Effects = { changesCluster: ({ dryRun }) => !dryRun };

/** Adds the command `import`. */
export function addImportCommand(program: Command, setStatus: SetStatus): void {
  const command = declareCommand(program, 'import', EFFECTS).description(
    'write the records of a file, or restore an export',
  );
  withKeyspace(command, TIMEOUT_MS)
    .argument('<file>', 'JSON Lines, a JSON array, CSV or TSV; - reads stdin')
    .option('--key <field>', 'column, field or path such as user.id that is the key; an export needs none')
    .option('--from-keyspace <name>', 'restore only this keyspace of the export');
  withFlagForEmpty(command, 'keyspace', '--default-keyspace', 'write to the default keyspace');
  withFlagForEmpty(command, 'from-keyspace', '--from-default-keyspace', 'restore only the default keyspace')
    .option('--partial', 'accept that only a part of an export is restored, such as rows selected with grep')
    .option('--merge-managed', MERGE_MANAGED_HELP)
    .option('--overwrite', 'let lost writes replace plain values that are newer')
    .option('--dry-run', 'show the first records as they would be stored, and write nothing')
    .addOption(
      new Option('--old-export', 'restore rows that have key, value and version only').conflicts('key'),
    )
    .addOption(
      new Option('--format <format>', 'input format, instead of detecting it from the content').choices(
        FORMATS,
      ),
    )
    .option('--delimiter <char>', 'between the cells of a table (default: , ; | or tab)', parseDelimiter)
    .option('--header-line <n>', 'line number of the table header', integerParser(1, 2 ** 31))
    .addOption(
      new Option('--columns <names>', 'column names of a table without a header, separated by commas')
        .argParser(parseColumns)
        .conflicts('headerLine'),
    )
    .option('--quotes', 'table cells may be quoted, even across lines that look like rows')
    .option('--no-quotes', 'quotes in a table are text, as in the TSV of databases')
    .option('--escapes', 'decode backslash escapes and \\N, as in the TSV of PostgreSQL and MySQL')
    .option('--no-escapes', 'backslashes in a table are text; do not warn of them')
    .option(
      '--encoding <name>',
      'encoding of a file that is not UTF-8 and has no byte order mark, such as windows-1252',
      parseEncoding,
    )
    .addOption(
      new Option('--codec <codec>', 'how records are stored; json keeps them byte for byte')
        .choices(['json', 'msgpack'])
        .default('json'),
    )
    .addOption(ackOption())
    .addOption(priorityOption())
    .option('--concurrency <n>', 'maximum writes in flight', integerParser(1, 4_096), 4_096)
    .option('--max-errors <n>', 'bad lines to leave out before giving up', integerParser(0, 2 ** 31), 100)
    .option('--rejected <file>', 'where to keep bad lines (default: <file>.rejected)')
    .addOption(
      new Option('--resume <file>', 'checkpoint file that records the progress').default(
        true,
        '<file>.ringkeep-import',
      ),
    )
    .option('--no-resume', 'start from the beginning and keep no checkpoint')
    .addHelpText('after', HELP)
    .action(async (file: string, flags: ImportFlags) => {
      const target = command.getOptionValueSource('keyspace') !== 'default' && { toKeyspace: flags.keyspace };
      setStatus(await runImport(file, { ...flags, ...target, warn: createWarnOnce(flags.json) }, command));
    });
}
