/** Describes and parses the list of operations that batches and transactions share, and reports failed conditions. */
import type { BatchItemResult, TransactOperation } from '../../client/index.ts';
import { elementSources, fieldSource } from '../../common/json-source.ts';
import { BATCH_OPERATIONS_MAX } from '../../common/limits.ts';
import { type Call, Problem, type Schema, schema } from '../http/index.ts';
import { DELTA, KEY_FIELDS, VALUE_FIELDS } from '../schemas/index.ts';
import { EXPIRY } from './call-options.ts';
import { deltaIn } from './counters.ts';
import { type EntryFields, parseKeyFields, parseValueFields } from './entries.ts';

/** What a list of operations belongs to. */
type Kind = 'batch' | 'transaction';

type RequestedOperation = EntryFields & { readonly type: TransactOperation['type']; readonly delta?: number };

/** The parsed body of a batch or a transaction. */
export interface OperationsBody {
  readonly operations: readonly RequestedOperation[];
}

/**
 * Describes the body of a batch or a transaction. Its operations may have the further fields in `more`, and the body
 * itself those in `optional`.
 */
export function operationsSchema(
  title: 'Batch' | 'Transaction',
  example: readonly object[],
  more: schema.Fields = {},
  optional: schema.Fields = {},
): Schema {
  const onlyIf = `Apply the ${title.toLowerCase()} only if`;
  const type = schema.choice('A `check` tests its condition and writes nothing.', [
    'put',
    'delete',
    'increment',
    'check',
  ]);
  const operation = schema.closedObject(
    `${title}Operation`,
    { type },
    {
      ...more,
      ...KEY_FIELDS,
      ...VALUE_FIELDS,
      ...DELTA,
      ...EXPIRY,
      ifAbsent: schema.flag(`${onlyIf} the key does not exist.`),
      ifExists: schema.flag(`${onlyIf} the key exists.`),
      ifVersion: schema.integer(`${onlyIf} the key has this version.`, 1),
    },
  );
  const operations = schema.list('No key may occur twice.', operation, {
    minItems: 1,
    maxItems: BATCH_OPERATIONS_MAX,
  });
  return { ...schema.closedObject(title, { operations }, optional), examples: [{ operations: example }] };
}

/** Converts an operation to the SDK's form. The SDK then refuses fields that its type does not have. */
function toOperation(requested: RequestedOperation, source: string, label: string): TransactOperation {
  const { key, keyBase64, value, valueBase64, codec, delta, ...rest } = requested;
  const hasValue = rest.type === 'put' || value !== undefined || (valueBase64 ?? codec) !== undefined;
  return {
    ...rest,
    key: parseKeyFields(requested, label),
    ...(hasValue && { value: parseValueFields(requested, source, label) }),
    ...(delta !== undefined && { delta: deltaIn(source) }),
  } as TransactOperation;
}

/**
 * Returns the operations of a request in the SDK's form.
 * @throws Problem or RingkeepError
 */
export function operationsIn(
  { body, source }: Call<unknown, OperationsBody>,
  kind: Kind,
): TransactOperation[] {
  const sources = elementSources(fieldSource(source, 'operations'));
  return body.operations.map((operation, index) =>
    toOperation(operation, sources[index]!, `operation ${index} of the ${kind}`),
  );
}

/** Returns the refusal of a batch or a transaction in which a condition does not hold. */
export function operationsFailed(results: readonly BatchItemResult[]): Problem {
  const failed = results.flatMap((result, index) => (result.failed ? [index] : []));
  const text = `the condition of operation ${failed.join(', ')} does not hold`;
  return new Problem(412, 'CONDITION_FAILED', text, { failed, version: results[failed[0]!]?.version });
}
