/** Writes several keys atomically. */
import type { BatchOperation } from '../../client/index.ts';
import { elementSources, fieldSource } from '../../common/json-source.ts';
import { BATCH_OPERATIONS_MAX, GATEWAY_BATCH_BYTES_MAX } from '../../common/limits.ts';
import { toJson } from '../../common/text.ts';
import { defineOperation, JSON_TYPE, Problem, schema } from '../http/index.ts';
import {
  RECEIPT_FIELDS,
  receiptOf,
  TTL,
  WRITE_HEADERS,
  WRITE_QUERY,
  type WriteQuery,
  write,
} from './call-options.ts';
import { COUNTER_VALUE, DELTA, deltaIn } from './counters.ts';
import { type EntryFields, KEY_FIELDS, parseKeyFields, parseValueFields, VALUE_FIELDS } from './entries.ts';

const OPERATION = schema.closedObject(
  'BatchOperation',
  {
    type: schema.choice('A `check` tests its condition and writes nothing.', [
      'put',
      'delete',
      'increment',
      'check',
    ]),
  },
  {
    ...{ ...KEY_FIELDS, ...VALUE_FIELDS, ...DELTA, ...TTL },
    ifAbsent: schema.flag('Apply the batch only if the key does not exist.'),
    ifExists: schema.flag('Apply the batch only if the key exists.'),
    ifVersion: schema.integer('Apply the batch only if the key has this version.', 1),
  },
);
const BATCH = {
  ...schema.closedObject('Batch', {
    operations: schema.list('No key may occur twice.', OPERATION, {
      minItems: 1,
      maxItems: BATCH_OPERATIONS_MAX,
    }),
  }),
  examples: [
    {
      operations: [
        { type: 'increment', key: 'stock:{tea}', delta: -2 },
        { type: 'put', key: 'order:{tea}:7', value: { amount: 2 } },
      ],
    },
  ],
};
const RESULT = schema.object(
  'BatchResult',
  { version: schema.integer("The key's version after the batch. 0 if the key is absent.") },
  COUNTER_VALUE,
);

type RequestedOperation = EntryFields & { readonly type: BatchOperation['type']; readonly delta?: number };

/** Converts an operation to the SDK's form. The SDK then refuses fields that its type does not have. */
function toOperation(requested: RequestedOperation, source: string, index: number): BatchOperation {
  const label = `operation ${index} of the batch`;
  const { key, keyBase64, value, valueBase64, codec, delta, ...rest } = requested;
  const hasValue = rest.type === 'put' || value !== undefined || (valueBase64 ?? codec) !== undefined;
  return {
    ...rest,
    key: parseKeyFields(requested, label),
    ...(hasValue && { value: parseValueFields(requested, source, label) }),
    ...(delta !== undefined && { delta: deltaIn(source) }),
  } as BatchOperation;
}

export const BATCH_OPERATION = defineOperation<WriteQuery, { operations: RequestedOperation[] }>({
  id: 'writeBatch',
  method: 'POST',
  path: '/batch',
  tag: 'Keys',
  isInKeyspace: true,
  summary: 'Write several keys atomically',
  description:
    'All keys must have the same hash tag, the part in braces. A `value` is stored as JSON by default.',
  query: WRITE_QUERY,
  headers: WRITE_HEADERS,
  body: {
    json: BATCH,
    bytesMax: GATEWAY_BATCH_BYTES_MAX,
  },
  responses: {
    200: {
      description: 'All operations have taken effect.',
      content: {
        'application/json': schema.object('BatchReceipt', {
          ...RECEIPT_FIELDS,
          results: schema.list('One result for each operation.', RESULT),
        }),
      },
    },
  },
  problems: [409, 412, 422, 507],
  async handle(call) {
    const sources = elementSources(fieldSource(call.source, 'operations'));
    const operations = call.body.operations.map((operation, index) =>
      toOperation(operation, sources[index]!, index),
    );
    const receipt = await write(call, (options) => call.keyspace.batch(operations, options));
    if (!receipt.applied) {
      const failed = receipt.results.flatMap((result, index) => (result.failed ? [index] : []));
      const text = `the condition of operation ${failed.join(', ')} does not hold`;
      throw new Problem(412, 'CONDITION_FAILED', text, {
        failed,
        version: receipt.results[failed[0]!]?.version,
      });
    }
    const results = receipt.results.map(({ version, exact }) => ({ version, value: exact ?? undefined }));
    return call.reply.type(JSON_TYPE).send(toJson({ ...receiptOf(receipt), results }));
  },
});
