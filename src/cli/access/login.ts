/**
 * The commands `login`, `logout` and `whoami`. A login is kept in a context; that to the cluster of an `up` in its note, and ends with it.
 * INVARIANT: no password is stored, and no token that the cluster has not taken.
 */
import { type Command, Option } from 'commander';
import { RingkeepError } from '../../common/errors.ts';
import { parseUrlAccess } from '../../wire/dial/index.ts';
import { describe } from '../../wire/protocol/index.ts';
import {
  type Context,
  currentContext,
  duration,
  environmentFor,
  type Found,
  findStored,
  note,
  printResult,
  reachOfFound,
  readConfig,
  readSecret,
  resolveCluster,
  type SignIn,
  saveLocalCluster,
  secureUrl,
  shownText,
  signsIn,
  storedIn,
  storedInEnvironment,
  timeText,
  writeConfig,
} from '../shared/index.ts';
import { checkContextName, withWholePaths } from './contexts.ts';
import { give, type OrderFlags, ordering, warnOfBehind } from './orders.ts';
import { passwordOf } from './passwords.ts';

interface LoginFlags extends OrderFlags {
  readonly passwordFile?: string;
  readonly ttl: number;
}

type Login = Pick<Context, 'token' | 'tokenBy'>;

const TTL_DEFAULT = '12h';
const parseTtl = duration('1s', '30d');

const LOGIN_HELP = `The password is asked for, or taken from --password-file or RINGKEEP_PASSWORD, and exchanged for a token. With
--token-file that token is kept instead. It goes into the context that --context names, or into one named after the
address, which becomes the current one. A login to the cluster of \`ringkeep up\` needs no context, and ends with it.`;

const signedIn = (flags: OrderFlags, found: Found, signIn: SignIn): OrderFlags => ({
  ...flags,
  reach: reachOfFound(flags, found, signIn),
});

/** Resolves with a token that is given, or that the password is exchanged for. */
async function tokenFor(
  name: string | undefined,
  flags: LoginFlags,
  found: Found,
  command: Command,
): Promise<Login> {
  const [ofUrl, ofEnvironment] = [parseUrlAccess(found.url), environmentFor(found)];
  const token = flags.tokenFile === undefined ? ofUrl.token : readSecret('token', flags.tokenFile);
  if (token !== undefined && name !== undefined)
    command.error('error: a token names its user: leave the name out');
  if (token !== undefined) return { token: token.trim(), tokenBy: 'token' };
  const username = name ?? ofUrl.username ?? ofEnvironment.username;
  if (username === undefined) return command.error('error: name a user, or a token with --token-file <file>');
  const known = flags.passwordFile === undefined && (ofUrl.password ?? ofEnvironment.password);
  const password = known || (await passwordOf(username, flags.passwordFile, '--password-file'));
  const changed = await give(signedIn(flags, found, { username, password }), {
    order: 'login',
    ttlMs: flags.ttl,
  });
  warnOfBehind(flags, changed);
  return { token: changed.token!.secret, tokenBy: 'password' };
}

/** Keeps a login; returns the name of its context, or null. */
function keep(login: Login, flags: LoginFlags, found: Found): string | null {
  if (found.local !== undefined && flags.context === undefined) {
    saveLocalCluster({ ...found.local, ...login });
    return null;
  }
  const url = secureUrl(found.url);
  const name = flags.context ?? found.context ?? url.replace(/^ringkeeps:\/\/|,.*/g, '');
  const { stored } = found;
  const { ca = storedInEnvironment().ca ?? stored?.ca, servername = stored?.servername } = storedIn(flags);
  const context = {
    url,
    ...(name === found.context && stored),
    ...withWholePaths({ ca }),
    servername,
    ...login,
  };
  writeConfig({ current: name, contexts: new Map(readConfig().contexts).set(name, context) });
  return name;
}

async function login(name: string | undefined, flags: LoginFlags, command: Command): Promise<void> {
  const isNew = !readConfig().contexts.has(flags.context ?? '');
  if (isNew && flags.context !== undefined) checkContextName(flags.context);
  const found = findStored(isNew ? { ...flags, context: undefined } : flags);
  // What is wrong with the URL or the authority is told before anybody types a password.
  const { url } = reachOfFound(flags, found, { token: 'unsent' });
  const made = await tokenFor(name, flags, found, command);
  const identity = await give(signedIn(flags, found, made), { order: 'whoami' });
  const context = keep(made, flags, found);
  const until = identity.expiresAt === null ? '' : ` until ${timeText(identity.expiresAt)}`;
  const where = context === null ? '' : ` The current context is ${context}.`;
  await printResult(
    flags,
    { ...identity, url, context },
    shownText(`Logged in to ${url} as ${identity.user}${until}.${where}`),
  );
  const isOverruled =
    context !== null && (process.env.RINGKEEP_URL ? flags.urlFrom !== 'env' : currentContext() !== context);
  if (!flags.json && (isOverruled || signsIn(storedInEnvironment())))
    note('warning: RINGKEEP_ variables of this environment count before the login');
}

/** Ends a token at the cluster; resolves with what has prevented that, or null. */
async function revoke(flags: OrderFlags, found: Found, token: string): Promise<string | null> {
  try {
    warnOfBehind(flags, await give(signedIn(flags, found, { token }), { order: 'logout' }));
    return null;
  } catch (error) {
    if (!(error instanceof RingkeepError)) throw error;
    return error.code === 'UNAUTHENTICATED' ? null : describe(error);
  }
}

async function logout(flags: OrderFlags): Promise<void> {
  const found = findStored(flags);
  const { stored, local, context = null } = found;
  if (stored?.token === undefined)
    return printResult(flags, { loggedOut: false, revoked: false, context }, 'There is no login to end.');
  // A token that was given may be in use elsewhere.
  const trouble =
    stored.tokenBy === 'password' ? await revoke(flags, found, stored.token) : 'it was not made by the login';
  const none = { token: undefined, tokenBy: undefined };
  if (local !== undefined) saveLocalCluster({ ...local, ...none });
  else {
    const { current, contexts } = readConfig();
    writeConfig({ current, contexts: new Map(contexts).set(context!, { ...stored, ...none }) });
  }
  const rest = signsIn({ ...stored, ...none }) ? ' Commands sign in as they did before the login.' : '';
  await printResult(flags, { loggedOut: true, revoked: trouble === null, context }, `Logged out.${rest}`);
  if (trouble !== null && !flags.json)
    note(`warning: the token is forgotten here, but not revoked: ${trouble}`);
}

async function whoami(flags: OrderFlags): Promise<void> {
  const identity = await give(flags, { order: 'whoami' });
  const { user, by, roles, expiresAt } = identity;
  const { url, context = null } = resolveCluster(flags);
  const lines = [
    `User     ${user}`,
    `Roles    ${roles.join(', ') || 'none'}`,
    `By       ${by}${expiresAt === null ? '' : `, until ${timeText(expiresAt)}`}`,
    `Cluster  ${url}${context === null ? '' : ` (context ${context})`}`,
  ];
  await printResult(flags, { ...identity, url, context }, lines.map(shownText).join('\n'));
}

/** Adds the commands `login`, `logout` and `whoami`. */
export function addLoginCommands(program: Command): void {
  const examples = [
    'login ada',
    'login ada --url ringkeeps://db.example.com:7400 --tls-ca ca.crt --context prod',
    'login --token-file app.token',
  ];
  const ttl = new Option('--ttl <time>', 'how long the login lasts, as in 30m or 7d').argParser(parseTtl);
  const file = new Option('--password-file <file>', 'a file with the password; - is stdin');
  ordering(
    program.command('login'),
    'sign in to a secure cluster, for the commands that follow',
    examples,
    LOGIN_HELP,
  )
    .argument('[user]', 'who signs in')
    .addOption(file.conflicts('tokenFile'))
    .addOption(ttl.default(parseTtl(TTL_DEFAULT), TTL_DEFAULT).conflicts('tokenFile'))
    .action(login);
  ordering(program.command('logout'), 'end the login', ['logout', 'logout --context prod']).action(logout);
  ordering(program.command('whoami'), 'say as whom commands sign in, and where', ['whoami']).action(whoami);
}
