/**
 * Formats JSON as text.
 * INVARIANT: only whitespace changes. `JSON.parse` rounds long numbers, so it is used for validation alone.
 */

/** Deeper levels get no more indentation, because the size of the text would grow with the square of the depth. */
const INDENT_LEVELS_MAX = 32;

export interface JsonToken {
  readonly kind: 'name' | 'string' | 'number' | 'literal' | 'punctuation';
  readonly text: string;
}

/** Returns why `text` is not JSON, or null if it is. */
export function jsonError(text: string): string | null {
  try {
    JSON.parse(text);
    return null;
  } catch (error) {
    return (error as Error).message;
  }
}

function endOfString(json: string, start: number): number {
  let at = start + 1;
  while (json[at] !== '"') at += json[at] === '\\' ? 2 : 1;
  return at + 1;
}

/** Splits valid JSON into tokens, with the whitespace of an indented layout as part of the punctuation. */
export function* layOutJson(json: string): Generator<JsonToken> {
  const next = /\{\s*\}|\[\s*\]|[{}[\],:"]|[^\s{}[\],:"]+/g;
  const colon = /\s*:/y;
  let depth = 0;
  const lineBreak = () => `\n${'  '.repeat(Math.min(depth, INDENT_LEVELS_MAX))}`;
  for (let match = next.exec(json); match !== null; match = next.exec(json)) {
    const [text] = match;
    if (text === '"') {
      next.lastIndex = colon.lastIndex = endOfString(json, match.index);
      yield { kind: colon.test(json) ? 'name' : 'string', text: json.slice(match.index, next.lastIndex) };
    } else if (/^[-\w]/.test(text)) {
      yield { kind: /^[a-z]/.test(text) ? 'literal' : 'number', text };
    } else if (text === '}' || text === ']') {
      depth--;
      yield { kind: 'punctuation', text: lineBreak() + text };
    } else if (text === '{' || text === '[' || text === ',') {
      if (text !== ',') depth++;
      yield { kind: 'punctuation', text: text + lineBreak() };
    } else {
      yield { kind: 'punctuation', text: text === ':' ? ': ' : text.replace(/\s+/, '') };
    }
  }
}

/** Indents valid JSON. */
export function formatJson(json: string): string {
  return Array.from(layOutJson(json), ({ text }) => text).join('');
}

/**
 * Returns the text of a field's value in a valid JSON object, on one line, or null if there is no such field. Text
 * beyond `lengthMax` is replaced by an ellipsis.
 */
export function fieldText(json: string, name: string, lengthMax: number): string | null {
  let [depth, found] = [0, null as string | null];
  for (const { kind, text } of layOutJson(json)) {
    const mark = kind === 'punctuation' ? text.trim() : null;
    if (found !== null && depth === 1 && (mark === ',' || mark === '}')) return found.slice(1);
    if (found !== null) found += mark ?? text;
    else if (depth === 1 && kind === 'name' && text === `"${name}"`) found = '';
    if (found !== null && found.length > lengthMax + 1) return `${found.slice(1, lengthMax + 1)}…`;
    if (mark === '{' || mark === '[') depth++;
    if (mark === '}' || mark === ']') depth--;
  }
  return null;
}

/** Returns the text of each element of a valid JSON array, on one line. */
export function elementTexts(json: string): string[] {
  const elements: string[] = [];
  let [depth, element] = [0, ''];
  for (const { kind, text } of layOutJson(json)) {
    const mark = kind === 'punctuation' ? text.trim() : null;
    if (depth === 1 && (mark === ',' || mark === ']')) {
      elements.push(element);
      element = '';
    } else if (depth > 0) element += mark ?? text;
    if (mark === '{' || mark === '[') depth++;
    if (mark === '}' || mark === ']') depth--;
  }
  return elements;
}
