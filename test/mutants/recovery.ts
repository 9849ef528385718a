/** Deliberate bugs of the recovery from a lost quorum. */
import type { Mutant } from './mutant.ts';

const SIMULATION = 'continues from the more advanced of two survivors';

/** A part of list.ts. */
export const RECOVERY_MUTANTS: readonly Mutant[] = [
  {
    name: 'a recovery continues from the least advanced survivor',
    breaks: [17],
    edits: [{ in: 'findLoss', call: 'findSurvivors', to: '$.reverse()' }],
    test: SIMULATION,
  },
  {
    name: 'a survivor serves without a jump of its log index',
    breaks: [18],
    edits: [{ in: 'isJumpDue', returns: 'false' }],
    test: SIMULATION,
  },
  {
    name: 'a node that was declared lost is admitted with its old data',
    breaks: [19],
    edits: [{ in: 'refuseLostDirectory', returns: 'false' }],
    test: SIMULATION,
  },
];
