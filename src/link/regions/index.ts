/** The service and the commands of regions that share keyspaces (docs/internals/shared-keyspaces.md). */
export { passBarrier } from './barrier.ts';
export { clean } from './cleaner.ts';
export { awaitsSuccessor, membershipOf } from './membership.ts';
export { removeRegions } from './remove.ts';
export { checkRegionNames, runRegionService } from './service.ts';
export { describeUnshared, type UnsharedWrite } from './unshared-writes.ts';
