import { expect, it } from 'vitest';
import { rangeText } from './format-damage.ts';

const at = (key: string | Buffer, keyspace = '') => ({ keyspace, key: Buffer.from(key).toString('base64') });

it.each([
  [null, null, 'all keys'],
  [at('a'), at('a\0'), 'the key "a"'],
  [at('a\0'), at('c\0', 'users'), 'keys after "a" up to "c" in keyspace "users"'],
  [at(Buffer.of(255)), null, 'keys from {"$base64":"/w=="}'],
  [null, at('\u001b[2J\u009b'), 'keys before "\\u001b[2J\\u009b"'],
])('names a range, and escapes control characters in keys (%#)', (from, to, text) => {
  expect(rangeText({ partition: 0, from, to, internal: false })).toBe(text);
});
