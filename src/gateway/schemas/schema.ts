/** Builds the JSON Schemas that validate requests and describe responses. */

/** A JSON Schema. One with a `title` becomes a named component of the OpenAPI document. */
export type Schema = Readonly<Record<string, unknown>>;
/** Schemas by field, parameter or header name. */
export type Fields = Readonly<Record<string, Schema>>;

/** Describes a string. */
export function text(description: string, more: Schema = {}): Schema {
  return { type: 'string', description, ...more };
}

/** Describes one of some strings. */
export function choice(description: string, values: readonly string[]): Schema {
  return text(description, { enum: values });
}

/** Describes a boolean. */
export function flag(description: string, more: Schema = {}): Schema {
  return { type: 'boolean', description, ...more };
}

/** Describes a whole number in a range. */
export function integer(description: string, minimum = 0, maximum = Number.MAX_SAFE_INTEGER): Schema {
  return { type: 'integer', description, minimum, maximum };
}

/** Describes any number. */
export function number(description: string): Schema {
  return { type: 'number', description };
}

/** Describes an array. */
export function list(description: string, items: Schema, more: Schema = {}): Schema {
  return { type: 'array', description, items, ...more };
}

/** Allows null besides what `schema` allows. */
export function orNull(schema: Schema): Schema {
  const isPlain = schema.title === undefined && schema.enum === undefined && typeof schema.type === 'string';
  return isPlain ? { ...schema, type: [schema.type, 'null'] } : { anyOf: [schema, { type: 'null' }] };
}

/** Describes an object in a response. Later versions may add fields to it. */
export function object(title: string, required: Fields, optional: Fields = {}): Schema {
  return { title, type: 'object', required: Object.keys(required), properties: { ...required, ...optional } };
}

/** Describes an object in a request. Unknown fields are refused, so that a misspelled one is noticed. */
export function closedObject(title: string, required: Fields, optional: Fields = {}): Schema {
  return { ...object(title, required, optional), additionalProperties: false };
}
