/** Generates docs/reference/cli.md from the commander tree. */
import { Command } from 'commander';
import { buildProgram } from '../../src/cli/main.ts';
import { blocks, code, codes, fenced, linkTo, prose, sentence, table } from './markdown.mjs';

/** Options that are listed once, and not with each command that has all of them. `of` names such a command. */
const SHARED = [
  {
    heading: 'Connection options',
    of: 'ringkeep get',
    includes: /^--(?:url|context|tls-.*|token-file|connect-timeout)$/,
  },
  { heading: 'Target options', of: 'ringkeep backup list', includes: /^--(?:key-file|s3-.*)$/ },
];

const help = new Command().createHelp();
const subcommandsOf = (command) => help.visibleCommands(command).filter((sub) => sub.name() !== 'help');
const withDescendants = (command) => [command, ...subcommandsOf(command).flatMap(withDescendants)];
const nameOf = (command) => (command.parent ? `${nameOf(command.parent)} ${command.name()}` : command.name());
const optionsOf = (command) => command.options.filter(({ hidden }) => !hidden);

/** Describes an option or an argument, with its choices, its default and its environment variable. */
function describe({ description, argChoices, defaultValue, defaultValueDescription, envVar, mandatory }) {
  const hasDefault =
    typeof defaultValue === 'number' || (typeof defaultValue === 'string' && defaultValue !== '');
  const shownDefault = defaultValueDescription
    ? prose(defaultValueDescription)
    : hasDefault && code(defaultValue);
  const parts = [
    prose(description),
    argChoices && `one of ${codes(argChoices)}`,
    shownDefault && `default: ${shownDefault}`,
    envVar && `environment: ${code(envVar)}`,
    mandatory && !shownDefault && 'required',
  ];
  return parts.filter(Boolean).join('; ');
}

const optionRow = (option) => [code(option.flags), describe(option)];

/** Converts the text that `--help` prints after the options. Its indented lines are examples or columns. */
function notesOf(command) {
  let text = '';
  command.emit('afterHelp', { command, error: false, write: (part) => (text += part) });
  // The page says once how to pass an argument that begins with a dash.
  const parts = text.replace(/^If an argument begins with a dash.*\n/m, '').split(/((?:^ {2}.*\n+)+)/m);
  return parts.map((part, at) => {
    if (at % 2 === 0) return prose(part.replace(/^Examples?:$/m, '').trim());
    return fenced(/^ {2}ringkeep /.test(part) ? 'sh' : 'text', part.replace(/^ {2}/gm, ''));
  });
}

function describeCommand(command, sharedSets) {
  const options = optionsOf(command).filter(({ long }) => long !== '--json');
  const rows = options.map(optionRow);
  const has = (list, row) => list.some((other) => other.join() === row.join());
  const shared = sharedSets.filter((set) => set.rows.every((row) => has(rows, row)));
  const argumentRows = command.registeredArguments
    .filter(({ description }) => description !== '')
    .map((argument) => [code(argument.name()), describe(argument)]);
  const takes = [
    ...shared.map(({ heading }) => `the ${linkTo(heading, heading.toLowerCase())}`),
    ...(command.options.some(({ long }) => long === '--json') ? [code('--json')] : []),
  ];
  const summary = [
    sentence(prose(command.description())),
    command.aliases().length > 0 && `Also called ${codes(command.aliases())}.`,
    takes.length > 0 && `Takes ${new Intl.ListFormat('en-GB').format(takes)}.`,
  ];
  return blocks(
    `${command.parent.parent ? '###' : '##'} ${nameOf(command)}`,
    code(`${nameOf(command)} ${command.usage()}`),
    summary.filter(Boolean).join(' '),
    table(
      ['Argument or option', 'Meaning'],
      [...argumentRows, ...rows.filter((row) => !shared.some((set) => has(set.rows, row)))],
    ),
    notesOf(command),
  );
}

/** Returns the regions of the page. */
export async function generate() {
  const program = await buildProgram([], () => {});
  const top = subcommandsOf(program);
  const commands = top.flatMap(withDescendants);
  const sharedSets = SHARED.map(({ heading, of, includes }) => {
    const options = optionsOf(commands.find((command) => nameOf(command) === of));
    return { heading, rows: options.filter(({ long }) => includes.test(long)).map(optionRow) };
  });
  const index = [...new Set(top.map((command) => command.helpGroup()))].map((group) => [
    group.replace(/:$/, ''),
    top
      .filter((command) => command.helpGroup() === group)
      .map((command) => linkTo(nameOf(command), code(command.name())))
      .join(', '),
  ]);
  return {
    index: table(['Purpose', 'Commands'], index),
    ...Object.fromEntries(
      sharedSets.map(({ heading, rows }) => [heading, table(['Option', 'Meaning'], rows)]),
    ),
    commands: blocks(commands.map((command) => describeCommand(command, sharedSets))),
  };
}
