/** Implements `ringkeep backup create`, which takes one backup, and `ringkeep backup run`, the service. */
import { type Command, Option } from 'commander';
import {
  type BackupProgress,
  ClusterReader,
  createBackup,
  type KeepRule,
  type Manifest,
  type Repository,
  readSettings,
  runBackupService,
} from '../../backup/index.ts';
import type { RingkeepClient } from '../../client/index.ts';
import { messageWithoutCode, RingkeepError } from '../../common/errors.ts';
import { formatBytes } from '../../common/format.ts';
import {
  BACKUP_ARCHIVE_INTERVAL_MS,
  BACKUP_PROTOCOL,
  BACKUP_REQUEST_TIMEOUT_MS,
  CONNECT_TIMEOUT_MS,
} from '../../common/limits.ts';
import { createLog, LOG_LEVELS, type LogLevel } from '../../common/log.ts';
import {
  type ClusterOptions,
  durationParser,
  EXIT,
  escapeText,
  formatHelp,
  ignoreClosedOutput,
  omitUndefined,
  parseDurationMs,
  printResult,
  type SetStatus,
  withClient,
  withCluster,
} from '../shared/index.ts';
import { formatKeys, summarizeBackup, withProgress } from './format.ts';
import {
  interruptibly,
  note,
  parseKeep,
  rateOption,
  type TargetFlags,
  withTarget,
  writingBackups,
} from './options.ts';

interface CaptureFlags extends ClusterOptions, TargetFlags {
  readonly rate?: number;
}

interface CreateFlags extends CaptureFlags {
  readonly full: boolean;
}

interface RunFlags extends CaptureFlags {
  readonly every: number;
  readonly fullEvery: number;
  readonly archiveEvery: number;
  readonly keep?: KeepRule[];
  readonly logLevel?: LogLevel;
}

/** The service exits this long after a signal, even if the target has not taken its last segment. */
const STOP_MS = 10_000;
const UNENCRYPTED_USERS =
  'the backups contain the hashes of passwords and tokens, and are not encrypted; see --key-file';

function withAdvice(error: RingkeepError): RingkeepError {
  if (/^(UNAUTHENTICATED|PERMISSION_DENIED)$/.test(error.code)) return error;
  const advice =
    error.code === 'VERSION_MISMATCH'
      ? `backups need protocol ${BACKUP_PROTOCOL}, so use \`ringkeep export\` until the upgrade is complete`
      : 'repeat the command to resume the backup';
  return new RingkeepError(error.code, `${messageWithoutCode(error)}; ${advice}`);
}

/** Rejects if the cluster is too old for backups, or refuses the caller. A partition that is down may come back. */
async function checkCanCapture(client: RingkeepClient): Promise<void> {
  try {
    await new ClusterReader(client.context).logEnds({ timeoutMs: CONNECT_TIMEOUT_MS });
  } catch (error) {
    if (!(error instanceof RingkeepError)) throw error;
    if (/^(VERSION_MISMATCH|PERMISSION_DENIED)$/.test(error.code)) throw withAdvice(error);
  }
}

/** Connects to the cluster, and opens the target. No target is set up if the cluster cannot be backed up. */
function capturing<T>(
  flags: CaptureFlags,
  warn: { readonly ofRetry: (problem: string) => void; readonly ofUnencryptedUsers: () => void },
  use: (client: RingkeepClient, repository: Repository, targetId: string) => Promise<T>,
): Promise<T> {
  return withClient(flags, async (client) => {
    await checkCanCapture(client);
    const { access } = await readSettings(client);
    return writingBackups(flags, client, warn.ofRetry, (repository, targetId) => {
      if (access !== null && !repository.isEncrypted) warn.ofUnencryptedUsers();
      return use(client, repository, targetId);
    });
  });
}

async function takeBackup(
  client: RingkeepClient,
  repository: Repository,
  flags: CreateFlags,
  signal: AbortSignal,
): Promise<Manifest> {
  let progress = (): BackupProgress => ({ keys: 0, total: null });
  const creating = createBackup(new ClusterReader(client.context), repository, {
    signal,
    timeoutMs: flags.timeout,
    fullBefore: flags.full ? Number.POSITIVE_INFINITY : 0,
    ...omitUndefined({ bytesPerSecond: flags.rate }),
    readSettings: () => readSettings(client),
    onStart: (current) => {
      progress = current;
    },
    onNote: (text) => note(flags, text),
  });
  return withProgress(
    flags,
    () => ({ count: progress().keys, of: 'keys', total: progress().total }),
    creating,
  );
}

async function create(
  client: RingkeepClient,
  repository: Repository,
  id: string,
  flags: CreateFlags,
): Promise<number> {
  let backup: Manifest;
  try {
    backup = await interruptibly((signal) => takeBackup(client, repository, flags, signal));
  } catch (error) {
    if (!(error instanceof RingkeepError)) throw error;
    if (error.code === 'CANCELLED') {
      note(flags, 'interrupted; repeat the command to resume the backup');
      return EXIT.INTERRUPTED;
    }
    throw withAdvice(error);
  }
  const { location } = repository.target;
  const summary = summarizeBackup(backup);
  await client.admin
    .reportBackup({ target: id, location, lastBackupAt: backup.time }, { timeoutMs: CONNECT_TIMEOUT_MS })
    .catch((error: Error) =>
      note(flags, `warning: \`ringkeep status\` will not show this backup (${error.message})`),
    );
  const text =
    `Stored the ${summary.kind} backup ${summary.id} in ${escapeText(location)}: ` +
    `${formatKeys(summary.keys)} as of ${summary.time}, ${formatBytes(summary.addedBytes)}.`;
  await printResult(flags, { ...summary, location, encrypted: repository.isEncrypted }, text);
  return EXIT.OK;
}

function serve(flags: RunFlags): Promise<void> {
  const destination = { write: (line: string) => process.stderr.write(line) };
  const log = createLog({ process: 'backup', ...omitUndefined({ level: flags.logLevel }), destination });
  ignoreClosedOutput();
  const warn = {
    ofRetry: (problem: string) => log.warn('target_retry', { problem }),
    ofUnencryptedUsers: () => log.warn('backups_not_encrypted', { reason: UNENCRYPTED_USERS }),
  };
  return capturing(flags, warn, async (client, repository, targetId) => {
    const { location } = repository.target;
    await interruptibly(async (signal) => {
      signal.addEventListener('abort', () => setTimeout(() => process.exit(EXIT.OK), STOP_MS).unref());
      await printResult(
        flags,
        { event: 'ready', location, pid: process.pid },
        `backing up to ${escapeText(location)}; stop with Ctrl-C`,
      );
      await runBackupService(client, repository, {
        targetId,
        everyMs: flags.every,
        fullEveryMs: flags.fullEvery,
        intervalMs: flags.archiveEvery,
        timeoutMs: flags.timeout,
        ...omitUndefined({ bytesPerSecond: flags.rate, keep: flags.keep }),
        log,
        signal,
      });
    });
  });
}

function withCapture(command: Command): Command {
  return withCluster(
    withTarget(command, 'to').addOption(rateOption('that a backup reads from the nodes')),
    BACKUP_REQUEST_TIMEOUT_MS,
  );
}

function durationOption(flags: string, text: string, fallback: string, max: string): Option {
  return new Option(flags, text)
    .argParser(durationParser('1s', max))
    .default(parseDurationMs(fallback), fallback);
}

/** Adds the subcommands `create` and `run` to the command `backup`. */
export function addCaptureCommands(backup: Command, setStatus: SetStatus): void {
  const createHelp =
    'The first backup is full, and later ones store only changes. To resume an interrupted one, repeat the command.';
  withCapture(backup.command('create').description('back up all keys, users and settings as of one moment'))
    .option('--full', 'copy everything, even if there is an earlier backup', false)
    .addHelpText(
      'after',
      formatHelp(
        [
          'backup create --to /mnt/backups',
          'backup create --to s3://acme-backups/ringkeep --key-file backup.key --rate 20MiB',
        ],
        createHelp,
      ),
    )
    .action(async (flags: CreateFlags) => {
      const warn = {
        ofRetry: (problem: string) => note(flags, `retrying: ${problem}`),
        ofUnencryptedUsers: () => note(flags, `warning: ${UNENCRYPTED_USERS}`),
      };
      setStatus(
        await capturing(flags, warn, (client, repository, id) => create(client, repository, id, flags)),
      );
    });
  const runHelp =
    'The nodes keep their logs for this service while it is stopped. To retire it, run `ringkeep backup forget`.';
  withCapture(
    backup.command('run').description('archive all changes continuously, and take backups on a schedule'),
  )
    .addOption(durationOption('--every <duration>', 'time between two backups', '6h', '30d'))
    .addOption(durationOption('--full-every <duration>', 'time between two full backups', '7d', '365d'))
    .addOption(
      durationOption(
        '--archive-every <duration>',
        'time between two files of the archive',
        `${BACKUP_ARCHIVE_INTERVAL_MS / 1_000}s`,
        '30s',
      ),
    )
    .option('--keep <rules>', 'prune after each backup, as `backup prune` does, such as 7d,4w', parseKeep)
    .addOption(
      new Option('--log-level <level>', 'what is logged to stderr').choices(LOG_LEVELS).env('RINGKEEP_LOG'),
    )
    .addHelpText(
      'after',
      formatHelp(['backup run --to s3://acme-backups/ringkeep --key-file backup.key --keep 7d,4w'], runHelp),
    )
    .action(serve);
}
