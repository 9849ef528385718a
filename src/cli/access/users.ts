/** The command `user`: who may sign in, with which password, and in which roles. */
import { type Command, Option } from 'commander';
import { RingkeepError } from '../../common/errors.ts';
import { collect, findStored, helpWith, isPersonThere, reachOfFound } from '../shared/index.ts';
import { change, give, type OrderFlags, ordering, printTable } from './orders.ts';
import { type NewPasswordFlags, newPasswordOf, passwordOf } from './passwords.ts';

interface AddFlags extends OrderFlags, NewPasswordFlags {
  readonly role: readonly string[];
}

interface PasswordFlags extends OrderFlags, NewPasswordFlags {
  readonly currentPasswordFile?: string;
}

function withNewPassword(command: Command): Command {
  const none = new Option('--no-password', 'none: the user signs in by token or certificate');
  return command
    .option('--password-file <file>', 'a file with the new password; - is stdin (default: ask)')
    .addOption(none.conflicts('passwordFile'));
}

async function add(name: string, flags: AddFlags): Promise<void> {
  // Before anybody types a password in vain.
  await give(flags, { order: 'whoami' });
  const isOfProvider = name.includes(':') && flags.passwordFile === undefined;
  const password = isOfProvider ? null : await newPasswordOf(name, flags);
  const roles = flags.role;
  const may =
    roles.length > 0
      ? `as ${roles.join(', ')}.`
      : `who may do nothing until \`ringkeep user grant ${name} ROLE\`.`;
  await change(flags, { order: 'addUser', name, password, roles }, `Added user ${name}, ${may}`);
}

async function setPassword(name: string, flags: PasswordFlags): Promise<void> {
  const asOneself = async (): Promise<OrderFlags> => {
    const password = await passwordOf(name, flags.currentPasswordFile, '--current-password-file');
    return { ...flags, reach: reachOfFound(flags, findStored(flags), { username: name, password }) };
  };
  const caller = flags.currentPasswordFile === undefined ? flags : await asOneself();
  const { user, by } = await give(caller, { order: 'whoami' });
  const password = await newPasswordOf(name, flags);
  const order = { order: 'setPassword', name, password } as const;
  const done = `User ${name} has ${password === null ? 'no' : 'a new'} password. Earlier logins have ended.`;
  try {
    await change(caller, order, done);
  } catch (error) {
    const isDenied = error instanceof RingkeepError && error.code === 'PERMISSION_DENIED';
    if (!isDenied || user !== name || by === 'password') throw error;
    if (isPersonThere()) process.stderr.write('That needs the current one too. ');
    await change(await asOneself(), order, done);
  }
}

async function list(flags: OrderFlags): Promise<void> {
  const { users, tokens } = await give(flags, { order: 'show' });
  const rows = users.map(({ name, roles, hasPassword }) => [
    ...[name, roles.join(', '), hasPassword ? 'yes' : 'no'],
    `${tokens.filter(({ user }) => user === name).length}`,
  ]);
  await printTable(flags, { users }, [['USER', 'ROLES', 'PASSWORD', 'TOKENS'], ...rows]);
}

/** Adds the command `user`. */
export function addUserCommand(program: Command): void {
  const user = program.command('user').description('add and remove users, and give them roles');
  user.addHelpText('after', helpWith(['user add ada --role shop', 'user list']));
  const adding = [
    'user add ada --role shop',
    'user add ada --password-file ./password',
    'user add app --no-password',
  ];
  withNewPassword(ordering(user.command('add'), 'add a user', adding))
    .argument('<name>', 'PROVIDER:NAME for somebody whom an identity provider knows')
    .option('--role <role>', 'a role of the user; repeatable', collect, [])
    .action(add);
  ordering(user.command('remove'), 'remove a user, with all tokens', ['user remove ada'])
    .argument('<name>', 'the user')
    .action((name: string, flags: OrderFlags) =>
      change(flags, { order: 'removeUser', name }, `Removed user ${name}.`),
    );
  ordering(user.command('list'), 'list the users', ['user list']).action(list);
  const changing = ['user password ada', 'user password ada --password-file new --current-password-file old'];
  withNewPassword(ordering(user.command('password'), "change a user's password", changing))
    .argument('<name>', 'the user')
    .option('--current-password-file <file>', 'sign in with this one, as users must who do not administer')
    .action(setPassword);
  ordering(user.command('grant'), 'give a user a role', ['user grant ada shop', 'user grant ada admin'])
    .argument('<name>', 'the user')
    .argument('<role>', 'the role')
    .action((name: string, role: string, flags: OrderFlags) =>
      change(flags, { order: 'grantRole', name, role }, `User ${name} has the role ${role}.`),
    );
  ordering(user.command('revoke'), 'take a role from a user', ['user revoke ada shop'])
    .argument('<name>', 'the user')
    .argument('<role>', 'the role')
    .action((name: string, role: string, flags: OrderFlags) =>
      change(flags, { order: 'revokeRole', name, role }, `User ${name} no longer has the role ${role}.`),
    );
}
