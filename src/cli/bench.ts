/** The place of the command `bench` in the command line. The benchmark is a folder of its own, beside the sources, and compiled after them. */
import type { AddCommands } from './shared/index.ts';

/** Adds the command `bench`. */
export const addBenchCommand: AddCommands = async (program, done) => {
  const url = new URL('../../dist/bench/main.js', import.meta.url);
  const bench = (await import(url.href)) as { addBenchCommand: AddCommands };
  await bench.addBenchCommand(program, done);
};
