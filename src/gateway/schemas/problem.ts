/** Describes the body of a failed request. */
import { choice, INTEGER, integer, object, text } from './schema.ts';

/** The codes of problems that are no errors in the SDK. */
export const HTTP_CODES = {
  NOT_FOUND: 'The key, consumer group or dead letter does not exist.',
  CONDITION_FAILED: 'The condition of the request does not hold.',
  UNKNOWN_OPERATION: 'The API has no operation with this method and path.',
} as const;

export const PROBLEM_SCHEMA = object(
  'Problem',
  {
    type: text('A URI that identifies the code.'),
    title: text('What the code means in general.'),
    status: integer('The HTTP status.', 400, 599),
    detail: text('What went wrong in this request. Do not rely on its wording.'),
    code: text(`What went wrong: an error code of the SDK, or ${Object.keys(HTTP_CODES).join(', ')}.`),
    outcome: choice('Whether a write took effect.', ['not_applied', 'unknown', 'applied']),
  },
  {
    version: integer(
      "The key's current version, or that of a write which was applied. 0 if the key is absent.",
    ),
    partition: integer('The partition in which the error occurred.'),
    retryAfterMs: integer('The time to wait before retrying.'),
    failed: {
      type: 'array',
      items: INTEGER,
      description: 'The indexes of the failed operations of a batch or a transaction.',
    },
    keyspace: text(
      'The keyspace of the key that has made the request fail, as in a conflict or a refused increment.',
    ),
    key: text('That key, if it is UTF-8 text.'),
    keyBase64: text('The bytes of any other key.', { contentEncoding: 'base64' }),
  },
);
