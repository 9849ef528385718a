/**
 * Code that the benchmark studies (`npm run bench:NAME`) share. runner.ts provides a study's command line and
 * output, testbed.ts and cases.ts provide its clusters, and sections.ts measures lists of cases for the
 * common report format (report.ts, render.ts).
 */
export { type Case, rotateForRound, runCases, TestbedHolder } from './cases.ts';
export {
  LATENCY_CURVES,
  type Layout,
  type Measurement,
  type Metric,
  type NamedCase,
  type Report,
  type SectionResults,
  type Table,
} from './report.ts';
export { type Context, type Output, runStudy } from './runner.ts';
export { runSectionStudy, type SectionContext } from './sections.ts';
export { formatTargets, type Judged, type Target } from './targets.ts';
export { type LoadStats, type Size, type StudyContext, type StudyOptions, Testbed } from './testbed.ts';
