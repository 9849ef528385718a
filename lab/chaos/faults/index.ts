/** What is done to a cluster: fault.ts says what a fault is, drivers.ts lists all kinds. */
export { LONG_KEY } from './abusive-client.ts';
export { DRIVERS, RUNNING_DRIVERS } from './drivers.ts';
export { type ActiveFault, type FaultContext, type FaultDriver, type PossibleFault, UNMET } from './fault.ts';
export { STALL_HOOK } from './processes.ts';
