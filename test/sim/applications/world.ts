/** Defines what the features of the model see of a simulation. */
import type { Environment, Faults, World } from '../../model/world.ts';
import type { Cluster } from '../cluster.ts';

export interface SimulatedEnvironment extends Environment {
  readonly sim: Cluster;
  readonly faults: Faults;
  /** True while the nemesis is at work. */
  readonly isFaulty: boolean;
  /** Resolves when the nemesis has healed its faults. The cluster may still need time to recover. */
  readonly healed: Promise<void>;
}

export type SimulatedWorld = SimulatedEnvironment & World;
