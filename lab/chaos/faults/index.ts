/** What is done to a cluster: fault.ts says what a fault is, drivers.ts lists all kinds. */
export { LONG_KEY } from './abusive-client.ts';
export { startAbusiveClient } from './clients.ts';
export { DRIVERS, RUNNING_DRIVERS, ZONE_DRIVERS } from './drivers.ts';
export {
  type AbuseFacts,
  type ActiveFault,
  type Demand,
  type FaultContext,
  type FaultDriver,
  type PossibleFault,
  type Tuning,
  UNMET,
} from './fault.ts';
export { STALL_HOOK } from './processes.ts';
