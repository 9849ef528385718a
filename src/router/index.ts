/**
 * The router's interface for the command line and for tests that run a cluster in one process. The rest of
 * this folder is internal: proxy/ forwards requests, controller/ decides on leaders and replicas, store/
 * persists those decisions, shell/ does the controller's I/O, election/ determines which router is the
 * controller, and router.ts assembles them.
 */
export { readRouterKeys } from './election/index.ts';
export { type RunningRouter, startRouter } from './router.ts';
export type { RouterStats } from './router-admin.ts';
export type { RouterOptions } from './router-options.ts';
