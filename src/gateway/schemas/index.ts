/**
 * The schemas whose types the routes, the console and `ringkeep up` share. The types are derived from the schemas.
 * INVARIANT: this module imports nothing of the HTTP server or the SDK, so the console can import its types.
 */
export * from './cluster.ts';
export * from './fields.ts';
export * from './load.ts';
export * from './playground.ts';
export * from './problem.ts';
export * from './queues.ts';
export * from './schedules.ts';
export * from './schema.ts';
export * as schema from './schema.ts';
