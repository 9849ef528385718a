/** Defines the parameters and responses that the operations of administrators share. */
import { GATEWAY_ADMIN_TIMEOUT_MS, REQUEST_TIMEOUT_MS_MAX } from '../../common/limits.ts';
import { type Operation, type Schema, schema } from '../http/index.ts';

export const ADMIN_TIMEOUT = {
  timeoutMs: {
    ...schema.integer('The timeout for each router that is asked.', 1, REQUEST_TIMEOUT_MS_MAX),
    default: GATEWAY_ADMIN_TIMEOUT_MS,
  },
};

/** Describes the parameter `limit` of a list of `items`. */
export function limitParameter(items: string, max: number, byDefault: number): { limit: Schema } {
  return { limit: { ...schema.integer(`The maximum number of ${items}.`, 1, max), default: byDefault } };
}

/** Describes an operation's only successful response, which has a JSON body. */
export function okJson(description: string, body: Schema): Operation['responses'] {
  return { 200: { description, content: { 'application/json': body } } };
}
