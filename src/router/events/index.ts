/** Derives cluster events from topology changes, and keeps the latest. The module is pure: callers pass in the time. */
export { EventLog } from './event-log.ts';
