/** The HTTP machinery that all routes share: how an operation is described, served and documented. */

export { type Schema, schema } from '../schemas/index.ts';
export { refuseDivertedUrl } from './altered-url.ts';
export { BodyBudget, bodyText, parseJsonBody } from './bodies.ts';
export { callerAddress, createProxyCheck } from './caller-address.ts';
export { checkRoomToWait, connectionsMaxFor } from './connection-room.ts';
export { ConversionTurns } from './conversion-turns.ts';
export { ENCODING } from './endpoints.ts';
export type { DetachedValue } from './envelope.ts';
export { drain, eventStreamOf, isEventSource, streamEvents } from './event-stream.ts';
export { keyField } from './key-field.ts';
export { codecOfType, MSGPACK_TYPES } from './media-types.ts';
export { createOpenApi, PROBLEM_STATUSES } from './openapi.ts';
export {
  type Call,
  defineOperation,
  type GatewayContext,
  JSON_TYPE,
  type Operation,
  type ResponseSpec,
  type UpRelay,
} from './operation.ts';
export { createOriginCheck, type OriginOptions } from './origins.ts';
export { invalid, Problem, problemOf, rawProblemResponse, sendProblem, writeProblem } from './problems.ts';
export { ReceiveSlots } from './receive-slots.ts';
export { hasBody } from './request-body.ts';
export { addOperations } from './serve.ts';
export { StreamSlots, streamsMaxFor } from './stream-slots.ts';
export { bytesOfUrlText, parseQuery, protectPath } from './url-text.ts';
