/**
 * The command `context`: names for clusters, each with the way into it. No cluster is asked.
 * INVARIANT: no token is printed, and none follows its context to an address that it was not given for.
 */
import { resolve } from 'node:path';
import { type Command, Option } from 'commander';
import { ADMIN } from '../../common/access/index.ts';
import { certificateFiles } from '../../common/disk/certificate-files.ts';
import { maskedUrl } from '../../common/secrets.ts';
import { parseClusterUrl, parseUrlAccess } from '../../wire/dial/index.ts';
import {
  type AccessFlags,
  answerByStatus,
  type Context,
  contextNamed,
  currentContext,
  EXIT,
  given,
  helpWith,
  invalid,
  isWithin,
  note,
  printResult,
  reachWith,
  readConfig,
  type SetStatus,
  type Stored,
  shownText,
  signsIn,
  storedIn,
  withCredentials,
  withJson,
  writeConfig,
} from '../shared/index.ts';
import { printTable } from './orders.ts';

interface JsonFlags {
  readonly json: boolean;
}

type SetFlags = JsonFlags & Partial<AccessFlags> & { readonly certs?: string; readonly user?: string };

const HELP = `Commands use the context that --context names; else the URL of --url or RINGKEEP_URL; else the context that
RINGKEEP_CONTEXT names, or the current one. Contexts are in ~/.config/ringkeep/config.json (XDG_CONFIG_HOME), or in
the file that RINGKEEP_CONFIG names.`;
const SET_EXAMPLE = 'context set prod --url ringkeeps://db.example.com:7400 --certs ./certs';

/** @throws RingkeepError INVALID_ARGUMENT unless a new context may be called so */
export function checkContextName(name: string): void {
  if (!/^[A-Za-z0-9][\w.:@-]{0,63}$/.test(name))
    throw invalid("a context's name has 1 to 64 letters, digits and . _ - : @");
}

/** Returns the same with paths that hold in any folder. */
export function withWholePaths({ ca, cert, key, tokenFile, ...rest }: Stored): Stored {
  const paths = Object.entries(given({ ca, cert, key, tokenFile })).map(([field, path]) => [
    field,
    resolve(path),
  ]);
  return { ...rest, ...Object.fromEntries(paths) };
}

function shown(name: string, { url, ca, token, tokenFile, cert }: Context) {
  const by = token !== undefined ? 'login' : tokenFile !== undefined ? 'token file' : cert && 'certificate';
  return { name, url: maskedUrl(url), ca: ca ?? null, by: by ?? null, current: name === currentContext() };
}

function checkUrl(url: string, news: Stored): boolean {
  const { isSecure, ...credentials } = parseUrlAccess(url);
  parseClusterUrl(url);
  if (Object.keys(credentials).length > 0)
    throw invalid('the URL of a context has no credentials: give them to `ringkeep login`');
  if (!isSecure && Object.keys(news).length > 0)
    throw invalid(`${url} is plain text, and credentials are sent only by TLS: write ringkeeps://`);
  if (news.tokenFile === '-')
    throw invalid('a context keeps the path of its token file; `ringkeep login` takes one from stdin');
  return isSecure;
}

async function set(name: string, flags: SetFlags, command: Command): Promise<void> {
  const { current, contexts } = readConfig();
  const old = contexts.get(name);
  if (old === undefined) checkContextName(name);
  const url = flags.url ?? old?.url ?? command.error("error: a new context needs the option '--url <url>'");
  if (flags.user !== undefined && flags.certs === undefined)
    command.error("error: option '--user <name>' needs '--certs <dir>'");
  const files = flags.certs === undefined ? {} : certificateFiles(flags.certs, 'user', flags.user ?? ADMIN);
  const news = { ...files, ...storedIn({ ...flags, url }) };
  const isSecure = checkUrl(url, news);
  const { ca, servername, cert, key, ...tokens } = old ?? { url };
  const stays = isWithin(url, tokens.url);
  const signIn = signsIn(news) ? {} : { cert, key, ...(stays && tokens) };
  const context: Context = isSecure ? { ca, servername, ...signIn, ...withWholePaths(news), url } : { url };
  if (isSecure) reachWith(url, context, context);
  writeConfig({ current, contexts: new Map(contexts).set(name, context) });
  const next = name === current ? '' : ` \`ringkeep context use ${name}\` makes it the current one.`;
  await printResult(flags, shown(name, context), `Context ${name} is ${url}.${next}`);
  if (!flags.json && !stays && !signsIn(news) && signsIn(tokens))
    note('warning: its token was for other addresses, and is forgotten: log in again');
}

async function use(
  name: string | undefined,
  flags: JsonFlags & { none?: boolean },
  command: Command,
): Promise<void> {
  if ((name === undefined) === (flags.none === undefined))
    command.error('error: name a context, or say --none');
  const config = readConfig();
  const text =
    name === undefined
      ? 'There is no current context.'
      : `Commands go to ${maskedUrl(contextNamed(config, name).url)}.`;
  writeConfig({ ...config, current: name ?? null });
  await printResult(flags, { current: name ?? null }, text);
  const overruling = ['RINGKEEP_URL', 'RINGKEEP_CONTEXT'].find((variable) => process.env[variable]);
  if (overruling !== undefined && !flags.json) note(`warning: ${overruling} is set, and counts before that`);
}

function remove(name: string, flags: JsonFlags): Promise<void> {
  const config = readConfig();
  contextNamed(config, name);
  const current = config.current === name ? null : config.current;
  writeConfig({ current, contexts: new Map([...config.contexts].filter(([other]) => other !== name)) });
  return printResult(flags, { removed: name, current }, shownText(`Removed context ${name}.`));
}

function list(flags: JsonFlags): Promise<void> {
  const contexts = [...readConfig().contexts].map(([name, context]) => shown(name, context));
  const rows = contexts.map(({ name, url, by, current }) => [current ? '*' : ' ', name, url, by ?? '']);
  const none = 'There are no contexts: `ringkeep login` and `ringkeep context set` make them.';
  return printTable(flags, { contexts }, [[' ', 'CONTEXT', 'URL', 'SIGNS IN BY'], ...rows], none);
}

/** Adds the command `context`. */
export function addContextCommand(program: Command, done: SetStatus): void {
  const context = program
    .command('context')
    .description('name clusters, and choose the one that commands go to');
  context.addHelpText('after', helpWith([SET_EXAMPLE, 'context use prod', 'status --context prod'], HELP));
  const described = (command: Command, description: string, ...examples: string[]) =>
    withJson(command.description(description)).addHelpText('after', helpWith(examples));
  described(context.command('list'), 'list the contexts', 'context list').action(list);
  described(
    context.command('use'),
    'make a context the current one',
    'context use prod',
    'context use --none',
  )
    .argument('[name]', 'the context')
    .option('--none', 'none: commands go to the cluster on this machine')
    .action(use);
  withCredentials(described(context.command('set'), 'add a context, or change one', SET_EXAMPLE))
    .argument('<name>', 'the context')
    .option('--url <url>', 'the cluster, ringkeeps://HOST:PORT[,HOST:PORT]')
    .addOption(
      new Option(
        '--certs <dir>',
        "a folder of `ringkeep certs`, for ca.crt and a user's certificate",
      ).conflicts('tokenFile'),
    )
    .option('--user <name>', `whose certificate there (default: ${ADMIN})`)
    .action(set);
  described(context.command('remove'), 'remove a context, with its login', 'context remove prod')
    .argument('<name>', 'the context')
    .action(remove);
  described(
    context.command('current'),
    'print the name of the current one; without one the status is 1',
    'context current',
  )
    .hook('preAction', answerByStatus)
    .action(async (flags: JsonFlags) => {
      const current = currentContext();
      if (current !== null || flags.json) await printResult(flags, { current }, shownText(current ?? ''));
      else note('There is no current context.');
      done(current === null ? EXIT.FAILED : EXIT.OK);
    });
}
