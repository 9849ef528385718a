/**
 * Decodes the percent-encoding of paths and queries. Keys are bytes, so `%FF` must not be refused or replaced, as
 * common decoders do. Bytes that are not UTF-8 pass through validation as the lone surrogates U+DC80 to U+DCFF.
 * INVARIANT: `bytesOfUrlText(decodeUrlText(encoded))` has exactly the bytes that `encoded` spells.
 */
import { detached } from '../../common/bytes/bytes.ts';
import { textOf } from '../../common/text/text.ts';
import { invalid, type Problem } from './problems.ts';

const ESCAPE_BASE = 0xdc00;
const NEEDS_DECODING = /[%\x80-\xff]/;

/** Replaces each escape with the character whose code is its byte. A stray `%` stays. */
export function percentDecode(encoded: string): string {
  return encoded.replace(/%([\da-f]{2})/gi, (_, hex: string) =>
    String.fromCharCode(Number.parseInt(hex, 16)),
  );
}

/** Decodes a part of a URL, whose characters each stand for one byte. Returns null for a stray `%`. */
export function decodeUrlText(encoded: string): string | null {
  if (!NEEDS_DECODING.test(encoded)) return encoded;
  if (/%(?![\da-f]{2})/i.test(encoded)) return null;
  const latin1 = percentDecode(encoded);
  const escapeByte = (char: string) => String.fromCharCode(ESCAPE_BASE + char.charCodeAt(0));
  return textOf(Buffer.from(latin1, 'latin1')) ?? latin1.replace(/[\x80-\xff]/g, escapeByte);
}

/** Returns the error for a `%` that begins no escape. */
export function strayPercentProblem(where: string): Problem {
  return invalid(`${where} has a % without two hexadecimal digits: write % as %25`);
}

/**
 * Returns the bytes of a key in a decoded path or query. They own their memory, because a request can stay open for long.
 * @throws Problem if `encoding` is base64url and the text is not
 */
export function bytesOfUrlText(text: string, encoding: string | undefined, name: string): Buffer {
  if (encoding !== 'base64url')
    return detached(Buffer.from(text, /\p{Surrogate}/u.test(text) ? 'latin1' : 'utf8'));
  const bytes = Buffer.from(text, 'base64url');
  if (bytes.toString('base64url') === text.replace(/(?<=[^=])={1,2}$/, '')) return detached(bytes);
  throw invalid(`${name} is not base64url, which uses - and _ in place of + and /`);
}

/**
 * Escapes each `%` in the path of a URL. The router then decodes the path's parameters to their original
 * spelling, and leaves the real decoding to `decodeUrlText`.
 */
export function protectPath(url: string): string {
  if (!url.includes('%')) return url;
  const queryAt = url.includes('?') ? url.indexOf('?') : url.length;
  return url.slice(0, queryAt).replaceAll('%', '%25') + url.slice(queryAt);
}

/**
 * Parses a query string, in which `+` is a space. A value with a stray `%` becomes null, and a repeated
 * parameter becomes an array. Validation refuses both.
 */
export function parseQuery(query: string): Record<string, unknown> {
  const parameters: Record<string, unknown> = Object.create(null);
  if (query === '') return parameters;
  for (const pair of query.replaceAll('+', ' ').split('&')) {
    if (pair === '') continue;
    const equals = pair.includes('=') ? pair.indexOf('=') : pair.length;
    const name = decodeUrlText(pair.slice(0, equals)) ?? pair.slice(0, equals);
    parameters[name] = name in parameters ? [] : decodeUrlText(pair.slice(equals + 1));
  }
  return parameters;
}
