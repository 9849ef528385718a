/** What studies share. A study is a table of cases and a function (cases.ts), made a program by runner.ts. */
export { type Case, rotateForRound, runCases } from './cases.ts';
export { type Context, type Output, runStudy } from './runner.ts';
export { type Host, type LoadStats, type Pace, type Size, Testbed } from './testbed.ts';
