/**
 * Finds the parts of a JSON body that `JSON.parse` has dropped: one of two fields with the same name, or the
 * fraction of a number that must be an integer. The caller's own values have no type in the schema, and are not checked.
 */
import { elementSources, memberSources } from '../../common/json-source.ts';
import type { Fields, Schema } from '../schemas/index.ts';
import { invalid } from './problems.ts';

/** Returns whether a number literal has a digit other than 0 after the point, once its exponent is applied. */
function hasFraction(literal: string): boolean {
  const [, whole, fraction = '', exponent = 0] = /^-?(\d+)(?:\.(\d+))?(?:e(.+))?$/i.exec(literal)!;
  return /[1-9]/.test((whole! + fraction).slice(Math.max(0, whole!.length + Number(exponent))));
}

function checkObject(source: string, fields: Fields, prefix: string): string | undefined {
  const members = new Map<string, string>();
  let repeated: string | undefined;
  for (const [name, value] of memberSources(source)) {
    if ((members.get(name) ?? value) !== value && Object.hasOwn(fields, name)) repeated ??= prefix + name;
    members.set(name, value);
  }
  const inner = [...members].map(([name, value]) => checkExactJson(value, fields[name] ?? {}, prefix + name));
  return repeated ?? inner.find(Boolean);
}

/**
 * Checks the text of a body whose parsed form is valid for `schema`. Returns the path of the first field that has
 * different values. The last one applies, as a template that overrides its defaults expects.
 * @throws Problem if an integer has a fraction
 */
export function checkExactJson(
  source: string,
  { type, properties = {}, items }: Schema,
  path = '',
): string | undefined {
  if (type === 'integer' && hasFraction(source)) throw invalid(`the field ${path} must be integer`);
  if (type === 'object') return checkObject(source, properties as Fields, path && `${path}.`);
  if (type !== 'array') return undefined;
  return elementSources(source)
    .map((element, index) => checkExactJson(element, items as Schema, `${path}[${index}]`))
    .find(Boolean);
}
