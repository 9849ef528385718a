/** The types of the API's responses. They are all that the console imports from the server's code. */
export type * from '../../../src/gateway/routes/cluster-types.ts';
export type * from '../../../src/gateway/routes/playground-types.ts';
export type * from '../../../src/gateway/routes/queue-types.ts';
