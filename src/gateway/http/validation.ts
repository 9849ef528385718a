/** Validates the parts of a request against their JSON Schemas, and says in plain words what is wrong. */
import type { Ajv, ErrorObject, ValidateFunction } from 'ajv';
import type { Fields, Schema } from '../schemas/index.ts';
import { invalid } from './problems.ts';
import { strayPercentProblem } from './url-text.ts';

/** Checks a part of a request, and fills in its defaults. @throws Problem */
export type Validator = (data: unknown) => void;

const NAME_LENGTH_MAX = 64;
/** A finite number as any language prints it. */
const DECIMAL = /^-?\d{1,20}(\.\d+)?(e\+?\d{1,2})?$/i;

function describe(
  { keyword, instancePath, params, message }: ErrorObject,
  schema: Schema,
  noun: string,
): string {
  const path = instancePath
    .slice(1)
    .replace(/\/(\d+)/g, '[$1]')
    .replaceAll('/', '.');
  const subject = path === '' ? 'the body' : `the ${noun} ${path}`;
  if (keyword === 'enum') return `${subject} must be one of ${params.allowedValues.join(', ')}`;
  if (keyword === 'minLength' && params.limit === 1)
    return `${subject} is empty; give it a value, or omit it`;
  if (keyword !== 'additionalProperties') return `${subject} ${message}`;
  const name = JSON.stringify(params.additionalProperty.slice(0, NAME_LENGTH_MAX));
  if (path !== '') return `${subject} has the unknown field ${name}`;
  return `there is no ${noun} ${name}; the ${noun}s are: ${Object.keys(schema.properties as object).join(', ') || 'none'}`;
}

/** Creates validators. Each schema is compiled at its first use, which keeps the gateway's start short. */
export class Validators {
  readonly #forText: Ajv;
  readonly #forJson: Ajv;

  constructor(AjvClass: typeof Ajv) {
    const options = {
      useDefaults: true,
      allowUnionTypes: true,
      validateSchema: false,
      validateFormats: false,
      meta: false,
    };
    // Parameters arrive as text. In JSON, a wrong type is a mistake.
    this.#forText = new AjvClass({ ...options, coerceTypes: true });
    this.#forJson = new AjvClass(options);
  }

  /** Returns the validator of a query, as `parseQuery` returns it. */
  forQuery(schema: Schema): Validator {
    const validate = this.#lazy(this.#forText, schema, 'parameter');
    const fields = schema.properties as Fields;
    return (data) => {
      const query = data as Record<string, unknown>;
      for (const name in query) {
        const label = `the parameter ${name.slice(0, NAME_LENGTH_MAX)}`;
        if (query[name] === null) throw strayPercentProblem(label);
        if (Array.isArray(query[name])) throw invalid(`${label} is given twice`);
        // Ajv converts blanks to 0, and `Infinity` to an integer whose bounds it does not check.
        if (fields[name]?.type === 'integer' && !DECIMAL.test(query[name] as string))
          throw invalid(`${label} must be integer`);
      }
      validate(query);
    };
  }

  /** Returns the validator of a parsed JSON body. */
  forBody(schema: Schema): Validator {
    return this.#lazy(this.#forJson, schema, 'field');
  }

  #lazy(ajv: Ajv, schema: Schema, noun: string): Validator {
    let validate: ValidateFunction | undefined;
    return (data) => {
      validate ??= ajv.compile(schema);
      if (!validate(data)) throw invalid(describe(validate.errors![0]!, schema, noun));
    };
  }
}
