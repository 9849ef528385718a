/**
 * The controller, pure: who leads each partition (`leaders/`), where its replicas are (`replicas/`), how a cluster comes to be
 * or comes back (`formation/`). All work on `state/`; `controller.ts` takes the events, `partition-steps.ts` says what is next.
 */
export { Controller } from './controller.ts';
export type { PendingReply, PlanStatus, TransferSizes } from './replicas/index.ts';
export type {
  BootstrapOptions,
  CasEffect,
  CasOutcome,
  ControllerEvent,
  ControllerOptions,
  Effects,
  NodeAttachment,
  ReadEffect,
  StoreChange,
  StoreEntry,
  StoreKey,
} from './state/index.ts';
export type { ControllerStatus } from './status.ts';
