/** What becomes of damaged replicas when a node opens: replaced, rebuilt from the log, or served without their lost keys. */
export { Findings } from './findings.ts';
export { FATES, isAlone, isHit, judge, type Verdict } from './verdicts.ts';
