/**
 * Runs a benchmark study as a program. It provides the common flags, a temporary directory for cluster data,
 * signal handling and the output. Progress goes to stderr and tables to stdout, and the results are written
 * as a JSON document with an optional HTML page. docs/verify/benchmarks.md describes the methods. The exit status is
 * 0 if everything was measured, regardless of the results, and 1 if something failed to run.
 * INVARIANT: the temporary directory is removed when the program exits normally or on a handled signal.
 */
import { setMaxListeners } from 'node:events';
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join, resolve } from 'node:path';
import type { Command } from 'commander';
import { EXIT, print, printError, printNote } from '#src/cli/shared/index.ts';
import { messageWithoutCode, RingkeepError } from '#src/common/errors.ts';
import {
  captureEnvironment,
  describeMachine,
  type Environment,
  findRoot,
  type Machine,
} from '../servers/machine.ts';

/** The directory, abort signal and reporting functions that a running study uses. */
export interface Context {
  /** The temporary directory in which the clusters' data directories are created. */
  readonly directory: string;
  /** Aborted when the program receives a termination signal. */
  readonly stopped: AbortSignal;
  log(text: string): void;
  /**
   * Logs a failed measurement, sets the exit status to failure, and returns the error message. Throws instead
   * if the study has been interrupted (the abort signal `stopped` has fired).
   */
  failed(label: string, error: unknown): string;
}

/** Publishes the result document `D` of a study. */
export interface Output<D> {
  readonly file: string;
  /** Returns the environment of the measurement, with the time elapsed since the study started. */
  environment(): Environment & { readonly machine: Machine };
  /** Writes the JSON document and its HTML page, if any, and prints `text` on stdout. */
  publish(document: D, text: string): Promise<void>;
}

/**
 * The definition of a benchmark study. `F` is the type of its command-line flags, and `D` the type of its
 * JSON document.
 */
export interface Study<F, D> {
  readonly name: string;
  /** The command-line definition, with the study's description and its own flags. */
  readonly command: Command;
  /** The flag defaults under `--quick`, a short run that only checks that the study works. */
  readonly quick?: Partial<F>;
  /**
   * Returns the suffix of the output file name, so that a quick or partial run does not overwrite full
   * results.
   */
  suffix(flags: F): string;
  /**
   * Renders the JSON document as an HTML page. If a study has no such function, its JSON is written indented,
   * because people then read it directly.
   */
  readonly page?: (document: D) => string;
  run(flags: F, context: Context, output: Output<D>): Promise<void>;
}

interface CommonFlags {
  readonly quick?: boolean;
  readonly data?: string;
  readonly output?: string;
}

function parseFlags<F, D>({ name, command, quick = {}, page }: Study<F, D>): F & CommonFlags {
  const pageNote = page ? '; an HTML report is written beside it' : '';
  const flags = command
    .name(`bench:${name}`)
    .option(
      '--data <dir>',
      'directory for cluster data, on the disk to measure (default: the temporary directory)',
    )
    .option('--output <file>', `the JSON result file (default: bench/results/${name}.json)${pageNote}`)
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

/** Runs the study in a temporary directory and resolves with the exit status. */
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
    printNote(`written to ${output.file}${study.page ? ', with an HTML report beside it' : ''}`);
    return status;
  } catch (error) {
    if (stop.signal.aborted) return EXIT.INTERRUPTED;
    throw error;
  } finally {
    rmSync(directory, { recursive: true, force: true, maxRetries: 3 });
  }
}

/** Runs a study with the command line of this process, and then exits the process. */
export async function runStudy<F, D>(study: Study<F, D>): Promise<void> {
  const status = await run(study).catch((error: unknown) => printError(error, false));
  // Exit explicitly, because an interrupted cluster start may leave timers running. Flush stdout first,
  // because writes to a pipe can be asynchronous.
  process.stdout.write('', () => process.exit(status));
}
