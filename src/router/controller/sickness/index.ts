/**
 * The rule for sick nodes (guarantee G13), which knows nothing of the rest of the controller. `observations.ts`
 * keeps what nodes and routers report, and `symptoms.ts` compares the nodes. `fitness.ts` says how well each voter
 * could lead a partition, and `trust.ts` for how long a node stays avoided. `sickness.ts` connects them.
 * Source: docs/internals/sick-nodes.md.
 */
export { FITNESS, type Fitness } from './fitness.ts';
export { Sickness } from './sickness.ts';
export type { AvoidanceStatus } from './trust.ts';
