/**
 * The controller, which does no I/O. It decides who leads each partition (`leaders/`), where the replicas are
 * placed (`replicas/`), and how a cluster is formed or recovered (`formation/`). All parts share the state in
 * `state/`. `controller.ts` receives the events, and `partition-steps.ts` selects each partition's next step.
 */
export { Controller } from './controller.ts';
export type { PendingReply, PlanStatus, TransferSizes } from './replicas/index.ts';
export type { NodeDisk, SplitSurvey } from './splits/index.ts';
export type {
  BootstrapOptions,
  CasEffect,
  CasOutcome,
  ControllerEvent,
  ControllerOptions,
  Effects,
  KnownRouter,
  NodeAttachment,
  ReadEffect,
  StoreChange,
  StoreEntry,
  StoreKey,
} from './state/index.ts';
export { CONTROLLER_EVENTS, FIRST_CONTACT_MS } from './state/index.ts';
export type { ControllerStatus } from './status.ts';
