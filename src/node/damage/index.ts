/**
 * Handles damaged replicas when a node opens its data directory. Each is replaced, rebuilt from the log, or
 * served without its lost keys.
 */

export {
  type DamageDecision,
  hasLostRows,
  isSoleVoter,
  isUnstartedCopy,
  OUTCOME_MESSAGES,
  resolveDamage,
} from './decisions.ts';
export { Findings } from './findings.ts';
export { decideRollback } from './rollback.ts';
