import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { Command } from 'commander';
import { expect, it } from 'vitest';
import { COMMANDS, rowsFor } from './commands.ts';
import { buildProgram } from './main.ts';

it.each(COMMANDS)('the row of $names lists the commands that it adds', async ({ names, load }) => {
  const program = new Command();
  await (await load())(program, () => {});
  const added = program.commands.flatMap((command) => [command.name(), ...command.aliases()]);
  expect(names.toSorted()).toEqual(added.sort());
});

it('has a row for every command that a file defines', () => {
  const defined = readdirSync(import.meta.dirname, { recursive: true, encoding: 'utf8' })
    .filter((file) => /(?<!\.test)\.ts$/.test(file))
    .flatMap(
      (file) =>
        readFileSync(join(import.meta.dirname, file), 'utf8').match(
          /(?<=\bprogram(?:\s*\.command\(|,\s*)')[\w-]+/g,
        ) ?? [],
    );
  expect(defined).toContain('get');
  expect(defined.filter((name) => !COMMANDS.some(({ names }) => names.includes(name)))).toEqual([]);
});

it('lists the commands in the help under the headings of their rows', async () => {
  const help = (await buildProgram(['node', 'ringkeep', '--help'], () => {})).helpInformation();
  const headings = new Set(COMMANDS.map(({ heading }) => heading));
  expect(help.match(/^\S.*:$/gm)).toEqual(['Options:', ...headings]);
  expect(help).toMatch(/^Read and write data:\n {2}put /m);
});

it('loads one row for a command or its help, and all rows to list all commands', () => {
  for (const args of [['up'], ['help', 'up']]) expect(rowsFor(args)).toEqual([COMMANDS[0]]);
  for (const args of [[], ['--help'], ['help'], ['gte'], ['completion', 'zsh']])
    expect(rowsFor(args)).toBe(COMMANDS);
});
