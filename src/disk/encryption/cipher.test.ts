/** Compares the record cipher with Node's AES-256-CTR, and checks that it never repeats a key stream. */
import { createDecipheriv, createSecretKey, randomBytes } from 'node:crypto';
import { expect, it } from 'vitest';
import { testCipher } from '../../../test/support/encryption.ts';
import { CIPHER_HEADER_BYTES, RecordCipher, STREAM_BYTES } from './cipher.ts';

const LENGTHS = [...Array(1_100).keys(), 65_535, 0, 65_536, 65_537, 1, 300_000, 17];

it('writes standard AES-256-CTR at every length and alignment, and changes no other byte', () => {
  const secret = createSecretKey(randomBytes(32));
  const cipher = new RecordCipher([{ number: 0xfe07, secret }]);
  for (const length of LENGTHS) {
    const [start, at] = [length % 7, length % 5];
    const source = randomBytes(length + 8);
    const plain = Buffer.from(source.subarray(start, start + length));
    const target = Buffer.alloc(length + 32);
    const end = cipher.encryptInto(source, start, start + length, target, at);
    const record = target.subarray(at, end);
    expect(record.readUInt16BE()).toBe(0xfe07);
    expect(cipher.decrypt(record).equals(plain)).toBe(true);
    expect(
      createDecipheriv('aes-256-ctr', secret, record.subarray(2, 18))
        .update(record.subarray(18))
        .equals(plain),
    ).toBe(true);
    expect(source.subarray(start, start + length).equals(plain)).toBe(true);
    expect([...target.subarray(0, at), ...target.subarray(end)].filter(Boolean)).toEqual([]);
  }
});

it('decrypts short and long records of several keys together', () => {
  const ciphers = [testCipher(1), testCipher(2)];
  const values = LENGTHS.map((length) => randomBytes(length));
  const records = values.map((value, at) => ciphers[(at >> 6) % 2]!.encrypt(value));
  expect(
    testCipher(3)
      .decryptAll(records)
      .map((value, at) => value.equals(values[at]!)),
  ).toEqual(values.map(() => true));
});

it('never repeats a block of key stream, also in restarted and cloned processes', () => {
  const blocks: string[] = [];
  const nonces = new Set<string>();
  for (const cipher of [testCipher(), testCipher(), testCipher()]) {
    for (const length of [...LENGTHS.slice(-200), STREAM_BYTES, 5_000, 100, 16]) {
      const record = cipher.encrypt(Buffer.alloc(length));
      nonces.add(record.toString('hex', 2, 14));
      for (let at = CIPHER_HEADER_BYTES; at + 12 <= Math.min(record.length, 400_000); at += 16)
        blocks.push(record.toString('latin1', at, at + 12));
    }
  }
  expect(new Set(blocks).size).toBe(blocks.length);
  // Each cipher has one stream for short records, and has renewed that for long ones.
  expect(nonces.size).toBe(9);
});

it.each([
  ['a short record', testCipher().encrypt(Buffer.of()).subarray(0, -1)],
  ['an unknown key', testCipher(2).encrypt(Buffer.of(1))],
])('reports %s as EIO', (_, record) => {
  expect(() => testCipher().decrypt(record)).toThrow(/^EIO/);
  expect(() => testCipher().decryptAll([record])).toThrow(/^EIO/);
});
