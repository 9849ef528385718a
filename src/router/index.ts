/**
 * What a router offers to the command line and to tests that start a cluster in one process.
 * The rest of this folder is its inside: proxy/ forwards requests, controller/ decides about leaders and replicas, store/ keeps
 * what it decides, shell/ does its I/O, seat/ says which router runs it, and router.ts puts them together.
 */
export { type RunningRouter, startRouter } from './router.ts';
export type { RouterStats } from './router-admin.ts';
export type { RouterOptions } from './router-options.ts';
