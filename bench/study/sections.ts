/**
 * Runs a study whose report consists of sections. A section is a list of cases (configurations to measure)
 * with a function that measures one case. This file measures the cases in rounds and publishes the report in
 * the common format (report.ts). runner.ts supplies the command line, the data directory and the exit status.
 * INVARIANT: the report is written after every section, so a later failure loses no finished section.
 */
import { existsSync, readFileSync } from 'node:fs';
import type { Command } from 'commander';
import { RingkeepError } from '#src/common/errors.ts';
import { machineWarnings } from '../report/warnings.ts';
import { formatProgress, formatSection, renderReport } from './render.ts';
import {
  FORMAT,
  type Layout,
  type Measurement,
  mergeReports,
  type NamedCase,
  type Report,
  type Sample,
  type SectionResults,
  summarizeCases,
} from './report.ts';
import { type Context, type Output, runStudy } from './runner.ts';

/** The plan for one section of a study's report: the cases to measure, and how to measure them. */
export interface SectionPlan<C extends NamedCase> extends Layout {
  readonly cases: readonly C[];
  /** The number of times that each case is measured. Default: 1. */
  readonly rounds?: number;
  /** Cases to run before the first round. Their results are discarded. */
  readonly warmUp?: readonly C[];
  /** Returns the cases in the order for a round, counted from 1. Default: the order of `cases`. */
  readonly order?: (round: number) => readonly C[];
  /**
   * If true, a failed case is recorded and the study continues with the next one. By default, a failure ends
   * the study.
   */
  readonly continueOnFailure?: boolean;
  readonly measure: (studyCase: C) => Promise<Measurement>;
}

export interface SectionContext extends Context {
  /** Measures the cases of one report section, prints the results, adds them to the report and returns them. */
  runSection<C extends NamedCase>(plan: SectionPlan<C>): Promise<SectionResults>;
}

export interface SectionStudy<F> {
  readonly name: string;
  /** The title of the report. */
  readonly title: string;
  /** The study's own flags. `--quick`, `--data` and `--output` are added. */
  readonly command: Command;
  /** The flag defaults that apply under `--quick`. */
  readonly quick: Partial<F>;
  run(flags: F, context: SectionContext): Promise<void>;
}

interface QuickFlag {
  readonly quick: boolean;
}

/**
 * Measures every case of a report section once per round. Rejects if the study is interrupted, or if a case
 * fails and `plan.continueOnFailure` is not set.
 */
export async function measureSection<C extends NamedCase>(
  plan: SectionPlan<C>,
  { log, stopped, failed }: Context,
): Promise<SectionResults> {
  const { cases, rounds = 1, warmUp = [], order = () => cases, continueOnFailure, measure, ...layout } = plan;
  const samples = new Map<string, Sample[]>(cases.map(({ name }) => [name, []]));
  const failures: { name: string; message: string }[] = [];
  log(warmUp.length === 0 ? layout.name : `${layout.name}: warming up`);
  for (const studyCase of warmUp) {
    stopped.throwIfAborted();
    await measure(studyCase);
  }
  for (let round = 1; round <= rounds; round += 1) {
    if (rounds > 1) log(`round ${round} of ${rounds}`);
    for (const studyCase of order(round)) {
      const { name } = studyCase;
      stopped.throwIfAborted();
      try {
        const measurement = await measure(studyCase);
        samples.get(name)!.push({ round, ...measurement });
        for (const line of formatProgress(name, layout.tables, measurement)) log(line);
      } catch (error) {
        if (!continueOnFailure) throw error;
        failures.push({ name, message: failed(`${layout.name}, ${name}`, error) });
      }
    }
  }
  return { ...layout, cases: summarizeCases(cases, layout.tables, samples), failures };
}

function readReport(file: string): Report | null {
  if (!existsSync(file)) return null;
  try {
    return JSON.parse(readFileSync(file, 'utf8')) as Report;
  } catch (cause) {
    const message = `${file} is not a study report; remove it or choose another --output`;
    throw new RingkeepError('INVALID_ARGUMENT', message, 'not_applied', { cause });
  }
}

/**
 * Returns a study context whose `runSection` method publishes to `output`. Throws if the output file exists
 * and is not JSON.
 */
export function createSectionContext(
  title: string,
  flags: QuickFlag,
  context: Context,
  output: Output<Report>,
): SectionContext {
  // Reject an output file that exists and is not JSON now, instead of after the first measurement.
  readReport(output.file);
  return {
    ...context,
    async runSection(plan) {
      const results = await measureSection(plan, context);
      const { machine, ...environment } = output.environment();
      const warnings = machineWarnings({ ...environment, machine });
      const section = { ...results, environment, flags, warnings };
      const fresh: Report = { format: FORMAT, title, machine, sections: [section] };
      await output.publish(mergeReports(readReport(output.file), fresh), formatSection(section));
      return results;
    },
  };
}

/** Runs a study with the command line of this process, and then exits the process. */
export function runSectionStudy<F extends QuickFlag>(study: SectionStudy<F>): Promise<void> {
  const { name, title, command, quick } = study;
  return runStudy<F, Report>({
    name,
    command: command.option('--quick', 'a short run that only shows that the study works', false),
    quick,
    suffix: (flags) => (flags.quick ? '-quick' : ''),
    page: renderReport,
    run(flags, context, output) {
      // Report files are committed to git, so the flags recorded in them omit local paths.
      const recorded = { ...flags, data: undefined, output: undefined };
      return study.run(flags, createSectionContext(title, recorded, context, output));
    },
  });
}
