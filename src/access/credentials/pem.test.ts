import { createPrivateKey, generateKeyPairSync, X509Certificate } from 'node:crypto';
import { describe, expect, it } from 'vitest';
import { TestCertificate } from '../../../test/support/test-ca.ts';
import { joinCertificates, parseCertificates, parsePrivateKey } from './pem.ts';

const [first, second] = [await TestCertificate.root('first'), await TestCertificate.root('second')];
const both = first.cert + second.cert;
const privateKey = createPrivateKey(first.key);
const derOf = (pem: string): Buffer => new X509Certificate(pem).raw;
const certificatesIn = (input: string | Buffer): string =>
  joinCertificates(parseCertificates('input', Buffer.from(input))).toString();
const keyIn = (input: string | Buffer) => parsePrivateKey('input', Buffer.from(input));

const FORMS: Record<string, (pem: string) => string | Buffer> = {
  'a byte order mark': (pem) => `\ufeff${pem}`,
  'a byte order mark before each block': (pem) => pem.replaceAll('-----BEGIN', '\ufeff-----BEGIN'),
  CRLF: (pem) => pem.replaceAll('\n', '\r\n'),
  'UTF-16LE': (pem) => Buffer.from(`\ufeff${pem}`, 'utf16le'),
  'UTF-16BE': (pem) => Buffer.from(`\ufeff${pem}`, 'utf16le').swap16(),
  indentation: (pem) => pem.replace(/^/gm, ' \t  '),
  'spaces for line breaks': (pem) => pem.replaceAll('\n', ' '),
  'no line breaks': (pem) => pem.replaceAll('\n', ''),
  'a literal \\n': (pem) => pem.replaceAll('\n', '\\n'),
  'the quotes and escapes of JSON': (pem) => JSON.stringify(pem.replaceAll('\n', '\r\n')),
  'glued blocks': (pem) => pem.replaceAll('-----\n-----', '----------'),
  'text around the blocks': (pem) => `Bag Attributes\n# -----BEGIN comment\n${pem}Thanks\n`,
  'base64, as in a Kubernetes secret': (pem) => `${Buffer.from(pem).toString('base64')}\n`,
  'base64 of UTF-16': (pem) => Buffer.from(`\ufeff${pem}`, 'utf16le').toString('base64'),
};

it.each(Object.entries(FORMS))('reads PEM with %s', (_, change) => {
  expect(certificatesIn(change(both))).toBe(both);
  expect(keyIn(change(first.key)).equals(privateKey)).toBe(true);
});

describe('certificates', () => {
  it('are read from DER, from its base64, and from a file that also has a key', () => {
    expect(certificatesIn(Buffer.concat([derOf(first.cert), derOf(second.cert)]))).toBe(both);
    expect(certificatesIn(derOf(first.cert).toString('base64'))).toBe(first.cert);
    expect(certificatesIn(first.key + both)).toBe(both);
  });

  it.each<[string, string | Buffer, string]>([
    ['nothing', ' \r\n', 'is empty'],
    ['a web page', '<html>Not found</html>', 'is not in PEM or DER format'],
    ['a key', first.key, 'holds no certificate, only PEM of type PRIVATE KEY'],
    [
      'a cut-off block first',
      `${first.cert.slice(0, 200)}\n${second.cert}`,
      '1 (CERTIFICATE) has no END line',
    ],
    ['a cut-off block last', first.cert + second.cert.slice(0, 200), '2 (CERTIFICATE) has no END line'],
    ['a cut-off BEGIN line', first.cert + second.cert.slice(0, 15), 'a BEGIN line is incomplete'],
    ['a missing BEGIN line', both.slice(28), 'has no BEGIN line'],
    ['a missing line', both.replace(/\n.{64}\n.{64}/, ''), 'block 1 is not a complete certificate'],
    ['quoted lines', both.replace(/^/gm, '> '), 'is not valid base64'],
    ['cut-off DER', derOf(first.cert).subarray(0, 200), 'is DER, but not a complete certificate'],
    ['PKCS #12', Buffer.from('308204000201033082', 'hex'), 'is a PKCS #12 file'],
    ['PKCS #7', first.cert.replaceAll('CERTIFICATE', 'PKCS7'), 'openssl pkcs7 -print_certs'],
    ['a Java keystore', Buffer.from('feedfeed00000002', 'hex'), 'is a Java keystore'],
  ])('are refused with the cause, given %s', (_, input, cause) => {
    expect(() => certificatesIn(input)).toThrow(cause);
  });

  it('are all refused if the file is cut anywhere after the BEGIN of the last', () => {
    for (let end = first.cert.length + '-----BEGIN'.length; end < both.length - 1; end++)
      expect(() => certificatesIn(both.slice(0, end))).toThrow(/^INVALID_ARGUMENT: input is damaged/);
  });
});

describe('keys', () => {
  const rsa = generateKeyPairSync('rsa', { modulusLength: 1_024 }).privateKey;
  const encrypted = { cipher: 'aes-128-cbc', passphrase: 'secret' };

  it.each([
    ['pkcs8', privateKey],
    ['sec1', privateKey],
    ['pkcs1', rsa],
  ] as const)('are read as %s, and refused by name with a passphrase', (type, key) => {
    expect(keyIn(both + key.export({ type, format: 'pem' })).equals(key)).toBe(true);
    expect(keyIn(key.export({ type, format: 'der' })).equals(key)).toBe(true);
    expect(() => keyIn(key.export({ type, format: 'pem', ...encrypted }))).toThrow('has a passphrase');
  });

  it('are refused with the cause', () => {
    const der = privateKey.export({ type: 'pkcs8', format: 'der', ...encrypted });
    expect(() => keyIn(der)).toThrow('has a passphrase');
    expect(() => keyIn(first.cert)).toThrow('holds no private key, only PEM of type CERTIFICATE');
    expect(() => keyIn(first.key.replace(/\n.{64}/, ''))).toThrow('not a complete private key');
  });
});
