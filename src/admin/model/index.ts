/** Turns the status replies of routers and nodes into the model of a cluster. This module does no I/O. */
export * from './health-facts.ts';
