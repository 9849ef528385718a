/** The types of the API's responses. They are all that the console imports from the server's code. */
export type * from '../../../src/gateway/schemas/index.ts';
