/**
 * The faults that chaos runs inject into a cluster. fault.ts defines their interface, and drivers.ts lists
 * all kinds.
 */
export { LARGE_VALUE_KEY } from './abusive-client.ts';
export { startAbusiveClient } from './clients.ts';
export { DRIVERS, EXTERNAL_DRIVERS, ZONE_DRIVERS } from './drivers.ts';
export {
  type AbuseStats,
  type ActiveFault,
  type FaultContext,
  type FaultDriver,
  type Impairment,
  type Requirement,
  type SupportedFault,
  type Tuning,
  UNDETECTED,
} from './fault.ts';
export { STALL_HOOK } from './processes.ts';
