/**
 * Reduces the text of a function to what a formatter leaves unchanged, so that a marker can tell two functions apart.
 * INVARIANT: markers store a hash of the result, so it must never change.
 */

/** Matches a comment, a quoted text, a number, a word or another character. A regular expression counts as ordinary code. */
const TOKEN =
  /\/\/.*|\/\*[\s\S]*?\*\/|(?<quote>['"`])(?<text>(?:\\[\s\S]|(?!\k<quote>)[^\\])*)\k<quote>(?<colon>\s*:)?|\d[\w.]*|[\p{ID_Continue}$]+|\S/gu;

/** Comments, and the punctuation that formatters add and remove. */
const LAYOUT = /^(\/[/*]|[(){},;])/;

function normalize({ 0: token, groups }: RegExpExecArray): string[] {
  const { text, colon } = groups!;
  if (text !== undefined) {
    const content = text.replaceAll(/\\(['"`])/g, '$1');
    // The name of a property may be quoted or not.
    return colon === undefined ? [`"${content}`] : [content, ':'];
  }
  if (LAYOUT.test(token)) return [];
  const number = Number(token.replaceAll('_', ''));
  return [/^\d/.test(token) && !Number.isNaN(number) ? String(number) : token];
}

/** Returns the tokens of a function without its comments, its layout and the style of its quotes and numbers. */
export function normalizedText(body: { readonly name: string }): string {
  const text = String(body);
  // All bound functions have the same text.
  if (text.endsWith('{ [native code] }')) return body.name;
  return text.matchAll(TOKEN).flatMap(normalize).toArray().join(' ');
}
