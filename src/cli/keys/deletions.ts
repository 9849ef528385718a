/**
 * Deleting many keys: `del` with several, and `clear`. A person is told how many, and asked; a script is not.
 * INVARIANT: unless somebody has answered the question, a whole keyspace goes only with `--all`: an unset variable looks like no prefix.
 */
import type { Command } from 'commander';
import type { Ack, Keyspace, RingkeepClient, WriteOptions } from '../../client/index.ts';
import { type ClusterOptions, withClient } from '../shared/connection.ts';
import { EXIT, note, print, printJson, shownError } from '../shared/output.ts';
import { confirm, isPersonThere } from '../shared/question.ts';

/** Options of both commands. */
export interface DeletionFlags extends ClusterOptions {
  readonly keyspace: string;
  readonly ack?: Ack;
  readonly yes: boolean;
  readonly all?: boolean;
}

function counted(keys: number): string {
  return `${keys.toLocaleString('en')} ${keys === 1 ? 'key' : 'keys'}`;
}

function isAsked({ yes }: DeletionFlags): boolean {
  return !yes && isPersonThere();
}

async function isDeclined(what: string, { keyspace, url }: DeletionFlags): Promise<boolean> {
  const where = keyspace === '' ? 'the default keyspace' : `keyspace ${keyspace}`;
  if (await confirm(`Delete ${what} in ${where} at ${url}?`)) return false;
  note('Nothing was deleted.');
  return true;
}

function withTarget(
  flags: DeletionFlags,
  use: (target: Keyspace | RingkeepClient, options: WriteOptions, client: RingkeepClient) => Promise<number>,
): Promise<number> {
  const { keyspace, ack } = flags;
  return withClient(flags, (client) =>
    use(keyspace === '' ? client : client.keyspace(keyspace), ack === undefined ? {} : { ack }, client),
  );
}

function tell(deleted: number, client: RingkeepClient, { json }: DeletionFlags): Promise<void> {
  return json
    ? printJson({ deleted, session: client.defaultSession.token })
    : print(`deleted ${counted(deleted)}`);
}

/** Deletes keys, tells of each that has failed, and resolves with the exit status. */
export function deleteKeys(named: readonly string[], flags: DeletionFlags): Promise<number> {
  const keys = new Set(named);
  return withTarget(flags, async (target, options, client) => {
    if (isAsked(flags) && (await isDeclined(counted(keys.size), flags))) return EXIT.FAILED;
    const failed = (await target.deleteMany(keys, options)).filter((result) => !result.ok);
    for (const { key, error: cause } of failed) {
      const error = shownError(cause)!;
      note(
        flags.json
          ? JSON.stringify({ key, error })
          : `error: ${error.code} ${JSON.stringify(key)}: ${error.message}`,
      );
    }
    await tell(keys.size - failed.length, client, flags);
    return failed.length === 0 ? EXIT.OK : EXIT.FAILED;
  });
}

/** Deletes the keys that begin with `prefix`, and resolves with the exit status. */
export function clearKeys(prefix: string, flags: DeletionFlags, command: Command): Promise<number> {
  if (flags.all && prefix !== '')
    command.error('error: --all is every key of the keyspace, and takes no prefix');
  if (prefix === '' && !flags.all && !isAsked(flags))
    command.error('error: the prefix is missing or empty; to delete every key of the keyspace, add --all');
  return withTarget(flags, async (target, options, client) => {
    const found = isAsked(flags) ? await target.count(prefix) : null;
    if (found) {
      const which = prefix === '' ? ', all that there are,' : ` with the prefix ${JSON.stringify(prefix)}`;
      if (await isDeclined(`${counted(found)}${which}`, flags)) return EXIT.FAILED;
    }
    await tell(found === 0 ? 0 : await target.clear(prefix, options), client, flags);
    return EXIT.OK;
  });
}
