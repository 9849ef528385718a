/** What becomes of damaged replicas when a node opens: replaced, rebuilt from the log, or served without their lost keys. */

export {
  type DamageDecision,
  hasLostRows,
  isSoleVoter,
  OUTCOME_MESSAGES,
  resolveDamage,
} from './decisions.ts';
export { Findings } from './findings.ts';
export { decideRollback } from './rollback.ts';
