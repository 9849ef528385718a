/** What comes out of the controller. The shell translates it: streams to nodes, the topology store, logs. */
import type { Topology } from '../../../common/topology.ts';
import type { Prepare, Seal } from '../../../wire/protocol/index.ts';
import type { StoreChange, StoreKey } from './store-entries.ts';

/** All of `changes` or none. The answer goes to `Controller.casResult` with the same tag. */
export interface CasEffect {
  readonly tag: number;
  readonly changes: readonly StoreChange[];
}

/** A linearizable read of keys. The answer goes to `Controller.readResult` with the same tag. */
export interface ReadEffect {
  readonly tag: number;
  readonly keys: readonly StoreKey[];
}

/** `unknown`: it may take effect, have taken effect, or never will; the core reads back. */
export type CasOutcome = 'ok' | 'conflict' | 'unknown';

/** A structured log line: `event` names it; the rest is flat. */
export interface ControllerEvent {
  readonly event: string;
  readonly level: 'info' | 'warn' | 'error';
  readonly [field: string]: string | number | boolean;
}

/** Why a node's stream is ended. After UNAVAILABLE and VERSION_MISMATCH it may attach again; the others are final for its process. */
export type RejectionCode = 'WRONG_CLUSTER' | 'ROLLED_BACK' | 'UNAVAILABLE' | 'VERSION_MISMATCH';

/** What is to be sent to nodes and to the log. */
export class Outbox {
  readonly seals: { node: string; seal: Seal }[] = [];
  readonly prepares: { node: string; prepare: Prepare }[] = [];
  readonly events: ControllerEvent[] = [];
  /** Nodes to be told a failure and cut off. */
  readonly rejections: { node: string; code: RejectionCode; message: string }[] = [];
}

/** What the shell has to do. Drained by `Controller.take`. */
export interface Effects extends Outbox {
  readonly cas: readonly CasEffect[];
  readonly reads: readonly ReadEffect[];
  /** Records that changed, for everybody; null when none did. Only what the store has confirmed. */
  readonly push: Topology | null;
}
