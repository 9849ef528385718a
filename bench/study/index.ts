/**
 * Code that the benchmark studies share. runner.ts makes a study a program, testbed.ts and cases.ts provide
 * its clusters, and sections.ts measures lists of cases for the shared report (report.ts, render.ts).
 */
export { type Case, rotateForRound, runCases, TestbedSlot } from './cases.ts';
export {
  LATENCY_CURVES,
  type Layout,
  type Measurement,
  type Metric,
  type NamedCase,
  type Report,
  type Table,
} from './report.ts';
export { type Context, type Output, runStudy } from './runner.ts';
export { runSectionStudy, type SectionContext } from './sections.ts';
export { type Host, type LoadStats, type Pace, type Size, Testbed } from './testbed.ts';
