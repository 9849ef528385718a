/** Sends administration calls to a cluster's endpoints, and asks its processes for their state. */
export * from './endpoints.ts';
export * from './survey.ts';
