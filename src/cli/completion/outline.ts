/**
 * Extracts the commands, options and values for shell completion from the command definitions. A value's
 * completions come from its declared choices or from its placeholder: `<file>`, `<dir>`, a backup's `<location>`,
 * or alternatives such as `<on|off>`. No cluster is contacted.
 */
import type { Command, Option } from 'commander';

/**
 * The completions for a value: file names, directory names, or a list of words. An empty list means free
 * text.
 */
export type Values = 'file' | 'dir' | readonly string[];

export interface OptionOutline {
  /** The option's short and long flags, including their dashes. */
  readonly flags: readonly string[];
  readonly description: string;
  /** The completions for the option's value. Null if the option requires no value. */
  readonly values: Values | null;
}

export interface CommandOutline {
  readonly name: string;
  readonly description: string;
  readonly options: readonly OptionOutline[];
  readonly args: readonly Values[];
}

export interface Outline {
  /** The global options, which come before the command name. */
  readonly options: readonly OptionOutline[];
  /** All commands. Each alias is listed as a separate command. */
  readonly commands: readonly CommandOutline[];
}

function valuesOf(placeholder: string, choices: readonly string[] | undefined): Values {
  if (choices !== undefined) return choices;
  if (placeholder === 'file' || placeholder === 'dir') return placeholder;
  if (placeholder === 'location') return 'dir';
  return placeholder.includes('|') ? placeholder.split('|') : [];
}

function outlineOption({ short, long, description, required, flags, argChoices }: Option): OptionOutline {
  return {
    flags: [short, long].filter((flag) => flag !== undefined),
    description: description.replace(/\s+/g, ' '),
    values: required ? valuesOf(/<(.*)>/.exec(flags)?.[1] ?? '', argChoices) : null,
  };
}

/**
 * Returns the completions for a command's arguments. Subcommand names are completed as the first argument,
 * and the options of all subcommands are offered together.
 */
function argumentsOf({ commands, registeredArguments }: Command): Values[] {
  if (commands.length > 0) return [commands.map((command) => command.name())];
  return registeredArguments.map((argument) => valuesOf(argument.name(), argument.argChoices));
}

/** Returns the commands and options that the help of `program` shows. */
export function outlineOf(program: Command): Outline {
  const help = program.createHelp();
  const names = program.commands.map((command) => command.name());
  const optionsOf = (command: Command): OptionOutline[] => {
    const all = [command, ...command.commands].flatMap((each) => help.visibleOptions(each));
    return [...new Map(all.map((option) => [option.flags, outlineOption(option)])).values()];
  };
  const commands = help.visibleCommands(program).flatMap((command) =>
    [command.name(), ...command.aliases()].map((name) => ({
      name,
      description: command.description(),
      options: optionsOf(command),
      args: name === 'help' ? [names] : argumentsOf(command),
    })),
  );
  return { options: help.visibleOptions(program).map(outlineOption), commands };
}
