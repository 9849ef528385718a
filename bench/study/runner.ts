/**
 * Makes a study a program: the flags that all have, a directory for the data of its clusters, signals that end it, and its results.
 * Progress goes to stderr and tables to stdout; one JSON document is written, with a page beside it. docs/BENCHMARKS.md has the methods.
 * Exit status: 0 when all was measured, whatever the figures are; 1 when something failed to run.
 * INVARIANT: the directory is gone when the program ends by itself or by a signal that can be handled.
 */
import { setMaxListeners } from 'node:events';
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join, resolve } from 'node:path';
import type { Command } from 'commander';
import { EXIT, print, printError, printNote } from '#src/cli/shared/index.ts';
import { RingkeepError } from '#src/common/errors.ts';
import { messageWithoutCode } from '#src/wire/protocol/index.ts';
import {
  captureEnvironment,
  describeMachine,
  type Environment,
  findRoot,
  type Machine,
} from '../servers/machine.ts';

/** What measurements run in and tell. */
export interface Context {
  /** Where the directories of the clusters are made. */
  readonly directory: string;
  /** Aborted when the program is to end. */
  readonly stopped: AbortSignal;
  log(text: string): void;
  /** Tells that something could not be measured, which the exit status will say too. Returns the error in words; throws when stopped. */
  failed(label: string, error: unknown): string;
}

/** Where the document `D` of a study goes. */
export interface Output<D> {
  readonly file: string;
  /** What was measured with, from the start until now. */
  environment(): Environment & { readonly machine: Machine };
  /** Writes the document and its page, and prints `text`. */
  publish(document: D, text: string): Promise<void>;
}

/** A study with flags `F` and a document `D`. */
export interface Study<F, D> {
  readonly name: string;
  /** Its description and its own flags. */
  readonly command: Command;
  /** The defaults under `--quick`: a try that all works. */
  readonly quick?: Partial<F>;
  /** Returns what the name of the document ends with: a try, or a part, does not replace the results of the whole. */
  suffix(flags: F): string;
  /** Without a page the document is what people read, and is indented. */
  readonly page?: (document: D) => string;
  run(flags: F, context: Context, output: Output<D>): Promise<void>;
}

interface CommonFlags {
  readonly quick?: boolean;
  readonly data?: string;
  readonly output?: string;
}

function parseFlags<F, D>({ name, command, quick = {}, page }: Study<F, D>): F & CommonFlags {
  const pageNote = page ? '; the page is beside it' : '';
  const flags = command
    .name(`bench:${name}`)
    .option('--data <dir>', 'folder on the disk that is meant (default: the one for temporary files)')
    .option('--output <file>', `the document (default: bench/results/${name}.json)${pageNote}`)
    .parse()
    .opts<F & CommonFlags>();
  if (!flags.quick) return flags;
  const notGiven = Object.entries(quick).filter(([flag]) => command.getOptionValueSource(flag) !== 'cli');
  return { ...flags, ...Object.fromEntries(notGiven) };
}

function openOutput<F, D>(
  { name, suffix, page }: Study<F, D>,
  flags: F & CommonFlags,
  directory: string,
): Output<D> {
  const file = resolve(flags.output ?? join(findRoot(), 'bench/results', `${name}${suffix(flags)}.json`));
  mkdirSync(dirname(file), { recursive: true });
  const readEnvironment = captureEnvironment(directory);
  return {
    file,
    environment: () => ({ ...readEnvironment(), machine: describeMachine() }),
    async publish(document, text) {
      writeFileSync(file, `${JSON.stringify(document, null, page ? 0 : 2)}\n`);
      if (page) writeFileSync(file.replace(/(\.json)?$/, '.html'), page(document));
      await print(text);
    },
  };
}

function messageOf(error: unknown): string {
  if (error instanceof RingkeepError) return messageWithoutCode(error);
  return error instanceof Error ? error.message : String(error);
}

/** Resolves with the exit status. */
async function run<F, D>(study: Study<F, D>): Promise<number> {
  const flags = parseFlags(study);
  const stop = new AbortController();
  setMaxListeners(0, stop.signal);
  for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP'] as const) process.on(signal, () => stop.abort());
  let status: number = EXIT.OK;
  const failed = (label: string, error: unknown): string => {
    stop.signal.throwIfAborted();
    status = EXIT.FAILED;
    printNote(`${label} failed: ${messageOf(error)}`);
    return messageOf(error);
  };
  const parent = resolve(flags.data ?? tmpdir());
  mkdirSync(parent, { recursive: true });
  const directory = mkdtempSync(join(parent, `ringkeep-${study.name}-`));
  try {
    const output = openOutput(study, flags, directory);
    await study.run(flags, { directory, stopped: stop.signal, log: printNote, failed }, output);
    printNote(`written to ${output.file}${study.page ? ', with a page beside it' : ''}`);
    return status;
  } catch (error) {
    if (stop.signal.aborted) return EXIT.INTERRUPTED;
    throw error;
  } finally {
    rmSync(directory, { recursive: true, force: true, maxRetries: 3 });
  }
}

/** Runs a study by the command line of this process, and ends the process. */
export async function runStudy<F, D>(study: Study<F, D>): Promise<void> {
  const status = await run(study).catch((error: unknown) => printError(error, false));
  // A start that was broken off may leave timers behind. Pipes take what is written at their reader's pace.
  process.stdout.write('', () => process.exit(status));
}
