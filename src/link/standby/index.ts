/** The commands and the service of a standby. */
export { addStandby, removeStandby } from './add.ts';
export type { Topic } from './confirmation.ts';
export type { LostWrite } from './lost-writes.ts';
export { type Promotion, promote } from './promote.ts';
export { type Rejoined, rejoin } from './rejoin.ts';
export { runStandbyService } from './service.ts';
export { type PairStatus, readPairStatus } from './status.ts';
export { switchOver } from './switch-over.ts';
export { findUnreadyVersions, raiseVersions } from './versions.ts';
