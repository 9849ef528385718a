/**
 * What a shell can offer, read from the definitions of the commands. A value is completed by its choices, or by its placeholder:
 * `<file>`, `<dir>`, or words as in `<on|off>`. Nothing here asks a cluster.
 */
import type { Command, Option } from 'commander';

/** Names of files, of directories, or these words; no words for free text. */
export type Values = 'file' | 'dir' | readonly string[];

export interface OptionOutline {
  /** Short and long, with their dashes. */
  readonly flags: readonly string[];
  readonly description: string;
  /** Null if no value has to follow. */
  readonly values: Values | null;
}

export interface CommandOutline {
  readonly name: string;
  readonly description: string;
  readonly options: readonly OptionOutline[];
  readonly args: readonly Values[];
}

export interface Outline {
  /** Those before a command. */
  readonly options: readonly OptionOutline[];
  /** An alias is one more. */
  readonly commands: readonly CommandOutline[];
}

function valuesOf(placeholder: string, choices: readonly string[] | undefined): Values {
  if (choices !== undefined) return choices;
  if (placeholder === 'file' || placeholder === 'dir') return placeholder;
  return placeholder.includes('|') ? placeholder.split('|') : [];
}

function outlineOption({ short, long, description, required, flags, argChoices }: Option): OptionOutline {
  return {
    flags: [short, long].filter((flag) => flag !== undefined),
    description: description.replace(/\s+/g, ' '),
    values: required ? valuesOf(/<(.*)>/.exec(flags)?.[1] ?? '', argChoices) : null,
  };
}

/** A subcommand is completed as an argument, with the options of all. */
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
