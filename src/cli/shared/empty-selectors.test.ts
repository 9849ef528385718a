/** Walks the command tree. The commands' actions are replaced, so nothing connects or is removed. */
import { type Argument, CommanderError } from 'commander';
import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import { commandPath, leavesOf } from '../../../test/support/command-tree.ts';
import { buildProgram } from '../main.ts';
import { effectsOf } from './effects.ts';
import { NOT_SELECTORS, WARNED } from './empty-selectors.ts';

/** The words with which a command removes something, or that it requires. */
const WORDS: Readonly<Record<string, string>> = {
  'standby add': '--of eu',
  'standby rejoin': '--of us --lost lost.jsonl',
  'standby remove': '--of eu',
  'region run': '--name eu',
  'backup restore': '--from b --clean',
  'backup run': '--to b --keep 7d',
  'backup prune': '--from b --keep 7d',
  damage: '--give-up',
  ...Object.fromEntries(['node', 'router', 'gateway'].map((kind) => [`certs ${kind}`, '--force --host h'])),
  'certs user': '--force',
  'certs etcd': '--force --host h',
  scale: '--nodes 3',
  topology: '--to embedded',
};

const leaves = leavesOf(await buildProgram(['node', 'ringkeep', '--help'], () => {}));
const removing = leaves.filter((command) => effectsOf(command)?.removes !== false);

beforeEach(() => {
  for (const name of ['URL', 'CONTEXT', 'BACKUP']) vi.stubEnv(`RINGKEEP_${name}`, undefined);
});
afterEach(() => {
  vi.restoreAllMocks();
  vi.unstubAllEnvs();
});

/** Resolves with the flags that the command's action receives, or with the usage error. `''` is an empty word. */
async function parse(line: string | readonly string[]): Promise<object | string> {
  const words = typeof line === 'string' ? line.split(' ').map((word) => word.replace("''", '')) : line;
  const argv = ['node', 'ringkeep', ...words];
  const program = await buildProgram(argv, () => {});
  let flags = {};
  for (const command of leavesOf(program))
    command.action(() => {
      flags = command.opts();
    });
  vi.spyOn(process.stderr, 'write').mockReturnValue(true);
  try {
    await program.parseAsync(argv);
    return flags;
  } catch (error) {
    if (error instanceof CommanderError) return error.message;
    throw error;
  }
}

function sampleOf(argument: Argument): string {
  return argument.argChoices?.at(-1) ?? (argument.name() === 'time' ? '5s' : 'x');
}

it('exempts no command whose description or options say that it removes something', () => {
  const removal = /\b(delet|remov|revok|forget|purg|prun|discard|drop|wipe|reset|clean)\w*/;
  const suspects = leaves
    .filter((command) => !removing.includes(command))
    .filter((command) =>
      removal.test([command.description(), ...command.options.map(({ long }) => long)].join(' ')),
    );
  // These remove an expiry time, and list the revoked keys.
  expect(suspects.map(commandPath)).toEqual(['persist', 'certs revocations']);
});

it.each(removing.map((command) => [commandPath(command), command] as const))(
  '`%s` refuses every empty argument and option, and names it',
  async (path, { registeredArguments, options }) => {
    const start = [...path.split(' '), ...(WORDS[path]?.split(' ') ?? [])];
    const samples = registeredArguments.map(sampleOf);
    expect(await parse([...start, ...samples])).toBeTypeOf('object');
    for (const [at, argument] of registeredArguments.entries())
      expect(await parse([...start, ...samples.with(at, '')])).toContain(`argument '${argument.name()}'`);
    for (const option of options.filter((each) => each.required && !NOT_SELECTORS.has(each.name())))
      if (!WARNED[path]?.includes(option.name()))
        expect(await parse([...start, ...samples, option.long!, ''])).toContain(`option '${option.long}`);
  },
);

it.each([
  ["del a '' b", "argument 'key' is empty, so nothing was changed"],
  ["clear ''", 'use --all instead'],
  ["clear --all --keyspace=''", 'for the default keyspace, omit the option'],
  ["backup restore --from b --overwrite --keyspace ''", 'use --default-keyspace'],
  ["backup restore --from b --clean --dry-run --prefix ''", 'use only --keyspace or --default-keyspace'],
  ["backup restore --from b --clean --keyspace a --as-keyspace ''", 'use --as-default-keyspace'],
  ["backup restore --from b --clean --prefix a --as-prefix ''", 'use --strip-prefix'],
  ['rate remove --keyspace a --default-keyspace', 'cannot be used with'],
  ['rate remove --user a --default-keyspace', 'cannot be used with'],
  ['backup restore --from b --default-keyspace --overwrite-settings', 'cannot be used with'],
  ['down --data \t', "option '--data' is empty"],
])('refuses `%s`', async (line, message) => {
  expect(await parse(line)).toContain(message);
});

it.each([
  ['clear --all', { keyspace: '' }],
  ['clear \t --keyspace \t', { keyspace: '\t' }],
  ["put a '' --keyspace ''", { keyspace: '' }],
  ["import a --from-keyspace '' --keyspace ''", { fromKeyspace: '', keyspace: '' }],
  ["backup restore --from b --keep-existing --keyspace '' --as-prefix ''", { keyspace: '', asPrefix: '' }],
  ['backup restore --from b --clean --default-keyspace', { keyspace: '' }],
  [
    'backup restore --from b --clean --prefix a --as-default-keyspace --strip-prefix',
    { asKeyspace: '', asPrefix: '' },
  ],
  ['rate remove --default-keyspace', { keyspace: '' }],
  ["certs revoke a --note ''", { note: '' }],
])('accepts `%s`', async (line, flags) => {
  expect(await parse(line)).toMatchObject(flags);
});

it.each([
  ['RINGKEEP_URL', 'clear a', '--context test'],
  ['RINGKEEP_CONTEXT', 'clear a', '--context test'],
  ['RINGKEEP_CONTEXT', 'user remove a', '--url ringkeep://127.0.0.1:1'],
  ['RINGKEEP_BACKUP', 'backup prune --keep 7d', '--from b'],
])('refuses an empty %s in `%s`, unless %s overrides it', async (variable, line, override) => {
  vi.stubEnv(variable, '');
  expect(await parse(line)).toMatch(new RegExp(`^error: ${variable}.* is empty`));
  expect(await parse(`${line} ${override}`)).toBeTypeOf('object');
  expect(await parse('get a')).toBeTypeOf('object');
});

it.each([
  ["del a --keyspace ''", ''],
  ["expire a 5s --keyspace ''", ''],
  ["batch a --keyspace ''", ''],
  ["rate remove --keyspace ''", ''],
  ["rebalance --leader-zone ''", ''],
  ["clear '' --all", ''],
  ["clear --all --keyspace ''", '1'],
  ["backup restore --from b --clean --keyspace ''", '1'],
])('runs `%s` with a warning if RINGKEEP_ALLOW_EMPTY is "%s"', async (line, setting) => {
  vi.stubEnv('RINGKEEP_ALLOW_EMPTY', setting);
  expect(await parse(line)).toBeTypeOf('object');
  expect(vi.mocked(process.stderr.write).mock.calls.join()).toMatch(/warning: .* is empty/);
});

it('refuses an empty RINGKEEP_CONFIG, which would choose among the usual contexts', async () => {
  vi.stubEnv('RINGKEEP_CONFIG', '');
  for (const line of ['clear a', 'clear a --context test'])
    expect(await parse(line)).toContain('RINGKEEP_CONFIG is empty');
});
