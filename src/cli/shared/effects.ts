/**
 * Lets each command declare what it does to a cluster or to files. changing-commands.ts and empty-selectors.ts act on
 * these declarations.
 * INVARIANT: Every command that has an action is created by `declareCommand`. changing-commands.test.ts checks this.
 */
import type { Command, CommandOptions } from 'commander';

/** Says whether something holds for a command: always, never, or depending on the options and arguments of an invocation. */
export type Rule = boolean | ((flags: Readonly<Record<string, unknown>>, args: readonly string[]) => boolean);

/** What a command does. */
export interface Effects {
  /** It changes the cluster that `--url` or `--context` selects, and so names that cluster first. */
  readonly changesCluster: Rule;
  /** It removes data or state, in a cluster or in files, and so refuses empty values. */
  readonly removes: Rule;
}

/** The effects of a command that only reads. */
export const READS: Effects = { changesCluster: false, removes: false };
/** The effects of a command that writes to a cluster only what it is given. */
export const WRITES: Effects = { changesCluster: true, removes: false };
/** The effects of a command that removes something from a cluster. */
export const REMOVES: Effects = { changesCluster: true, removes: true };
/** The effects of a command that runs a server, or writes to files only what it is given. */
export const WRITES_LOCALLY: Effects = { changesCluster: false, removes: false };
/** The effects of a command that removes or replaces files, and connects to no cluster. */
export const REMOVES_LOCALLY: Effects = { changesCluster: false, removes: true };

const declared = new WeakMap<Command, Effects>();

/** Returns the effects of a command that changes a cluster and removes something if `rule` holds, and otherwise reads. */
export function removesIf(rule: Rule): Effects {
  return { changesCluster: rule, removes: rule };
}

/** Adds the command `name` to `parent`, and returns it. */
export function declareCommand(
  parent: Command,
  name: string,
  effects: Effects,
  options?: CommandOptions,
): Command {
  const command = parent.command(name, options);
  declared.set(command, effects);
  return command;
}

/** Returns the effects with which a command was declared, or undefined if `declareCommand` did not create it. */
export function effectsOf(command: Command): Effects | undefined {
  return declared.get(command);
}

/** Returns whether the current invocation of a command has an effect. An undeclared command is taken to remove something. */
export function hasEffect(command: Command, effect: keyof Effects): boolean {
  const rule = (effectsOf(command) ?? REMOVES_LOCALLY)[effect];
  return typeof rule === 'boolean' ? rule : rule(command.opts(), command.args);
}
