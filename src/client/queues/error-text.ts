/**
 * Turns whatever a handler has thrown into text for logs and dead letters.
 * INVARIANT: the text has a bounded size and can be stored, even for cyclic causes and getters that throw.
 */

import { inspect } from 'node:util';
import { DEAD_LETTER_DETAILS_LENGTH_MAX, DEAD_LETTER_ERROR_LENGTH_MAX } from '../../common/limits.ts';

/** The most errors of one chain or aggregate that are examined, and that are described. */
const EXAMINED_MAX = 1_000;
const DESCRIBED_MAX = 10;
const FIELD_LENGTH_MAX = 200;
const STANDARD_FIELDS: ReadonlySet<string> = new Set(['name', 'message', 'stack', 'cause']);
const UNREADABLE = 'an error that cannot be read';

function orElse<R>(read: () => R, fallback: R): R {
  try {
    return read();
  } catch {
    return fallback;
  }
}

function isError(error: unknown): error is Error {
  const { name, message } = Object(error) as Partial<Error>;
  return typeof name === 'string' && typeof message === 'string';
}

/** A `using` block throws this if its cleanup fails with `error` after the block has thrown `suppressed`. */
function isSuppression(error: unknown): error is { readonly error: unknown; readonly suppressed: unknown } {
  return isError(error) && 'error' in error && 'suppressed' in error;
}

/** Returns `error`, its causes, suppressed errors and the members of aggregates, depth first, each with the label of its relation. */
function unfold(error: unknown): Map<unknown, string> {
  const found = new Map<unknown, string>();
  const visit = (each: unknown, label: string): void => {
    if (found.has(each) || found.size === EXAMINED_MAX) return;
    found.set(each, label);
    const { cause, errors } = Object(each) as Partial<AggregateError>;
    if (cause !== undefined) visit(cause, 'Caused by: ');
    if (isSuppression(each)) {
      visit(each.suppressed, 'Suppressed: ');
      visit(each.error, 'During cleanup: ');
    }
    if (!Array.isArray(errors)) return;
    for (const [at, member] of errors.entries()) visit(member, `Error ${at + 1} of ${errors.length}: `);
  };
  orElse(() => visit(error, ''), undefined);
  return found;
}

/** Returns the errors among all that `unfold` finds, the outermost first. */
export function causesOf(error: unknown): Error[] {
  return [...unfold(error).keys()].filter((each): each is Error => orElse(() => isError(each), false));
}

/** The round trip through UTF-8 replaces lone surrogates, which cannot be stored. */
function storable(text: string, lengthMax: number): string {
  return Buffer.from(text.slice(0, lengthMax)).toString();
}

function shorten(text: string, lengthMax: number): string {
  return text.length > lengthMax ? `${text.slice(0, lengthMax - 1)}…` : text;
}

function summarize(error: unknown): string {
  if (isError(error)) return `${error.name}: ${error.message}`;
  return typeof error === 'string' ? error : inspect(error);
}

/** Returns the error with which a `using` block has failed first. A SuppressedError's own message says nothing. */
function firstOf(error: unknown): unknown {
  let first = error;
  for (let depth = 0; depth < EXAMINED_MAX && isSuppression(first); depth++) first = first.suppressed;
  return first;
}

/** Returns the name and message of an error, or the text of another thrown value. */
export function errorText(error: unknown): string {
  return storable(
    orElse(() => summarize(firstOf(error)), UNREADABLE),
    DEAD_LETTER_ERROR_LENGTH_MAX,
  );
}

/**
 * Omits fields that are objects, because HTTP clients attach whole requests to their errors, with credentials. Omits the key
 * of a failed request too, because the readers of dead letters may have no right to it.
 */
function fieldsOf(error: Error & { code?: unknown }): string {
  return Object.entries({ code: error.code, ...error, keyText: undefined })
    .filter(([name, value]) => !STANDARD_FIELDS.has(name) && value !== undefined && Object(value) !== value)
    .map(([name, value]) => `${name}: ${inspect(value, { maxStringLength: FIELD_LENGTH_MAX })}`)
    .join(', ');
}

function describe(error: unknown, lengthMax: number): string {
  if (!isError(error)) return summarize(error);
  const fields = shorten(fieldsOf(error), lengthMax / 4);
  const frames = String(error.stack).match(/^ +at .*/gm) ?? [];
  return [shorten(summarize(error), lengthMax / 3) + (fields && ` { ${fields} }`), ...frames].join('\n');
}

/** Returns an error with its fields, stack and causes. Each has a share of the size, so a long one hides no other. */
export function errorDetails(error: unknown): string {
  const all = [...unfold(error)];
  // The last error is kept, because it is the root cause of a chain.
  if (all.length > DESCRIBED_MAX) {
    const omitted = all.length - DESCRIBED_MAX + 1;
    all.splice(DESCRIBED_MAX - 2, omitted, [`(${omitted} errors are omitted)`, '']);
  }
  const share = Math.floor(DEAD_LETTER_DETAILS_LENGTH_MAX / all.length) - 1;
  const parts = all.map(([each, label]) =>
    shorten(label + orElse(() => describe(each, share), errorText(each)), share),
  );
  return storable(parts.join('\n'), DEAD_LETTER_DETAILS_LENGTH_MAX);
}
