import { describe, expect, it } from 'vitest';
import { readClientId, writeClientId } from './client-ids.ts';

describe('a client id', () => {
  it('is never mistaken for a recent one that differs in one byte', () => {
    const bytes = Buffer.alloc(20, 0xa7);
    for (let at = 2; at < 18; at++) {
      readClientId(bytes, 2);
      bytes[at] = 0xf0;
      expect(readClientId(bytes, 2)).toBe(bytes.toString('latin1', 2, 18));
    }
  });

  it('is not completed from a recent one if its bytes end early', () => {
    readClientId(Buffer.alloc(16));
    expect(readClientId(Buffer.alloc(15))).toBe('\0'.repeat(15));
    expect(readClientId(Buffer.alloc(0))).toBe('');
  });

  it('is read as it was written', () => {
    const bytes = Buffer.alloc(17);
    writeClientId(bytes, 1, '\xff0123456789abcd\x80');
    expect(readClientId(bytes, 1)).toBe('\xff0123456789abcd\x80');
  });
});
