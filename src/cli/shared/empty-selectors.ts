/**
 * Makes commands that remove data or state refuse empty arguments and options. A script passes an unset variable as
 * an empty value, which would select every key, or another keyspace or cluster than it meant. Where the empty value
 * has a meaning, and a mistake can affect only what the command names, it causes a warning.
 * INVARIANT: A command is checked unless it declares that it removes nothing, and so is every value unless
 * `NOT_SELECTORS` exempts it. A new command or option therefore needs no declaration to be safe.
 */
import { type Command, Option } from 'commander';
import { hasEffect } from './effects.ts';
import { printNote } from './output.ts';

/** The options that select nothing, and may be empty. */
export const NOT_SELECTORS: ReadonlySet<string> = new Set(['note', 'tls-servername', 's3-ca', 's3-region']);

/** The arguments and options whose values may consist of spaces, as keys and the names of keyspaces may. */
const MAY_BE_BLANK = /^(key|name|queue|group|collection|(as-)?(prefix|keyspace))$/;

/** What to write instead of an empty value. The first entry whose `flag` the command has applies. */
const ADVICE: readonly { readonly name: string; readonly flag: string; readonly text: string }[] = [
  { name: 'keyspace', flag: '--default-keyspace', text: 'for the default keyspace, use --default-keyspace' },
  { name: 'keyspace', flag: '--ack', text: 'for the default keyspace, omit the option' },
  {
    name: 'as-keyspace',
    flag: '--as-default-keyspace',
    text: 'for the default keyspace, use --as-default-keyspace',
  },
  { name: 'prefix', flag: '--all', text: 'to delete every key of the keyspace, use --all instead' },
  {
    name: 'prefix',
    flag: '--default-keyspace',
    text: 'for a whole keyspace, use only --keyspace or --default-keyspace',
  },
  { name: 'as-prefix', flag: '--strip-prefix', text: 'to remove --prefix from the keys, use --strip-prefix' },
  { name: 'leader-zone', flag: '--no-leader-zone', text: 'to prefer no zone, use --no-leader-zone' },
];

/** The values that may be empty with a warning, by command. */
export const WARNED: Readonly<Record<string, readonly string[]>> = {
  del: ['keyspace'],
  expire: ['keyspace'],
  batch: ['keyspace'],
  'rate remove': ['keyspace'],
  rebalance: ['leader-zone'],
};

/** A value of an invocation. `label` says where it comes from. */
interface Selector {
  readonly name: string;
  readonly label: string;
  readonly value: unknown;
}

function argumentsOf({ registeredArguments, args }: Command): Selector[] {
  // A command that lets excess arguments through refuses them itself.
  if (registeredArguments.length === 0) return [];
  return args.map((value, at) => {
    const name = (registeredArguments[at] ?? registeredArguments.at(-1)!).name();
    return { name, label: `argument '${name}'`, value };
  });
}

function optionsOf(command: Command): Selector[] {
  return command.options.flatMap((option) => {
    const [name, attribute] = [option.name(), option.attributeName()];
    const source = command.getOptionValueSource(attribute);
    // --context takes precedence over RINGKEEP_URL.
    const isUsed = source === 'cli' || (source === 'env' && (name !== 'url' || !command.opts().context));
    if (!isUsed || !option.required || NOT_SELECTORS.has(name)) return [];
    const label = source === 'cli' ? `option '--${name}'` : `${option.envVar}, which stands for '--${name}',`;
    return [command.getOptionValue(attribute)].flat().map((value) => ({ name, label, value }));
  });
}

/** Returns the variables that choose the cluster of this invocation. Empty ones would choose the user's usual one. */
function variablesOf(command: Command): Selector[] {
  const hasNoUrl = command.getOptionValueSource('url') === 'default';
  const names = command.opts().context
    ? ['RINGKEEP_CONFIG']
    : hasNoUrl
      ? ['RINGKEEP_CONFIG', 'RINGKEEP_CONTEXT']
      : [];
  return names.map((name) => ({ name, label: name, value: process.env[name] }));
}

function isEmpty({ name, value }: Selector): boolean {
  return typeof value === 'string' && (MAY_BE_BLANK.test(name) ? value : value.trim()) === '';
}

function isTolerated(command: Command, { name }: Selector): boolean {
  if (process.env.RINGKEEP_ALLOW_EMPTY === '1') return true;
  const path = command.parent?.parent ? `${command.parent.name()} ${command.name()}` : command.name();
  // --all takes no other prefix than the empty one.
  if (path === 'clear') return name === 'prefix' && command.opts().all === true;
  return WARNED[path]?.includes(name) ?? false;
}

function adviceFor(command: Command, empty: Selector): string {
  const advice = ADVICE.find(
    ({ name, flag }) => name === empty.name && command.options.some(({ long }) => long === flag),
  );
  return `check for an unset variable${advice ? `; ${advice.text}` : ''}`;
}

/** Makes each command of `program` that removes something end with a usage error, or warn, if a value is empty. */
export function refuseEmptySelectors(program: Command): void {
  program.hook('preAction', (_, command) => {
    if (!hasEffect(command, 'removes')) return;
    const empty = [...argumentsOf(command), ...optionsOf(command), ...variablesOf(command)].filter(isEmpty);
    const refused = empty.find((selector) => !isTolerated(command, selector));
    if (refused !== undefined)
      command.error(
        `error: ${refused.label} is empty, so nothing was changed; ${adviceFor(command, refused)}`,
      );
    for (const selector of empty)
      printNote(`warning: ${selector.label} is empty; ${adviceFor(command, selector)}`);
  });
}

/** Adds a `flag` that stands for the empty value of the option `--name`, which the command must have already. */
export function withFlagForEmpty(command: Command, name: string, flag: string, description: string): Command {
  const replaced = command.options.find((option) => option.name() === name)!;
  const option = new Option(flag, description).implies({ [replaced.attributeName()]: '' });
  // With `conflicts`, commander would take the implied value for a conflict.
  return command.addOption(option).hook('preAction', () => {
    if (
      command.getOptionValue(option.attributeName()) &&
      command.getOptionValueSource(replaced.attributeName()) === 'cli'
    )
      command.error(`error: option '${flag}' cannot be used with option '${replaced.flags}'`);
  });
}
