/** Every kind of fault that a run can inject without privileges, in the order in which they are listed; by what clusters. */

import { AVAILABILITY_FAULTS } from './availability.ts';
import { CLIENT_FAULTS } from './clients.ts';
import { CLOCK_FAULTS } from './clocks.ts';
import { DIRECTORY_FAULTS } from './directories.ts';
import { DISK_CALL_FAULTS } from './disk-calls.ts';
import { EXTERNAL_PROCESS_FAULTS, type ExternalDriver } from './external-processes.ts';
import type { FaultDriver } from './fault.ts';
import { LIMIT_FAULTS } from './limits.ts';
import { MEMBER_FAULTS } from './members.ts';
import { PROCESS_FAULTS } from './processes.ts';
import { SLOW_LINK_FAULTS } from './slow-links.ts';
import { SPLIT_FAULTS } from './splits.ts';
import { STALE_CONTROL_FAULTS } from './stale-control.ts';
import { UPGRADE_FAULTS } from './upgrades.ts';

/** All of them, in a cluster of the run's own. */
export const DRIVERS: readonly FaultDriver[] = [
  ...SPLIT_FAULTS,
  ...SLOW_LINK_FAULTS,
  ...PROCESS_FAULTS,
  ...UPGRADE_FAULTS,
  ...DIRECTORY_FAULTS,
  ...CLIENT_FAULTS,
  ...DISK_CALL_FAULTS,
  ...CLOCK_FAULTS,
  ...LIMIT_FAULTS,
  ...MEMBER_FAULTS,
];

/** Those that need a cluster in zones, with etcd. */
export const ZONE_DRIVERS: readonly FaultDriver[] = [...AVAILABILITY_FAULTS, ...STALE_CONTROL_FAULTS];

/** Those that can be made in a cluster that runs already and belongs to somebody else. Each is among the others by its name. */
export const EXTERNAL_DRIVERS: readonly ExternalDriver[] = [...EXTERNAL_PROCESS_FAULTS, ...CLIENT_FAULTS];
