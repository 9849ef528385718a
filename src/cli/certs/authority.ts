/**
 * An authority in a directory: makes it, signs certificates with it, and renews them. Keys are P-256.
 * INVARIANT: a file is replaced in one step, and a renewal keeps the key: whoever reads at any moment finds a pair that fits.
 * INVARIANT: the authority's key is never overwritten.
 */
import {
  createPrivateKey,
  createPublicKey,
  generateKeyPairSync,
  type KeyObject,
  randomBytes,
  webcrypto,
} from 'node:crypto';
import { existsSync, mkdirSync, readdirSync, renameSync, writeFileSync } from 'node:fs';
import { isIP } from 'node:net';
import { join } from 'node:path';
import type { Extension, X509Certificate } from '@peculiar/x509';
import { type CertificateRole, certificateFiles, readPem } from '../../common/disk/certificate-files.ts';
import { RingkeepError } from '../../common/errors.ts';
import { parseAddress } from '../../wire/dial/index.ts';

/** A certificate that was written. */
export interface Made {
  readonly file: string;
  /** Ms since 1970. */
  readonly expiresAt: number;
}

export interface Wanted {
  readonly role: CertificateRole;
  readonly name: string;
  /** Names and addresses that clients reach it by; not of users. */
  readonly hosts?: readonly string[];
  /** Default: a year. Less than none makes one that has run out. */
  readonly days?: number;
}

const DAY_MS = 24 * 3_600_000;
const AUTHORITY_DAYS = 3_650;
const HOLDER_DAYS = 365;
/** Clocks differ. */
const EARLY_MS = 3_600_000;
const ALGORITHM = { name: 'ECDSA', namedCurve: 'P-256', hash: 'SHA-256' };
const HOLDER_FILE = /^(node|router|user|etcd)-.+\.crt$/;

/** It takes longer to load than a cluster to start. */
async function library(): Promise<typeof import('@peculiar/x509')> {
  await import('reflect-metadata');
  return import('@peculiar/x509');
}

function invalid(text: string): RingkeepError {
  return new RingkeepError('INVALID_ARGUMENT', text);
}

function replace(file: string, text: string, mode: number): void {
  const temporary = `${file}.${randomBytes(4).toString('hex')}.tmp`;
  writeFileSync(temporary, text, { mode, flag: 'wx', flush: true });
  renameSync(temporary, file);
}

const newKey = (): KeyObject => generateKeyPairSync('ec', { namedCurve: 'P-256' }).privateKey;
const pemOf = (key: KeyObject): string => key.export({ type: 'pkcs8', format: 'pem' }) as string;
const publicPart = (key: KeyObject) =>
  new Uint8Array(createPublicKey(key).export({ type: 'spki', format: 'der' }));

interface Signer {
  readonly key: KeyObject;
  readonly subject: X509Certificate['subjectName'] | string;
}

/** What a certificate says, beside its time. */
interface Content {
  readonly subject: X509Certificate['subjectName'] | string;
  readonly publicKey: X509Certificate['publicKey'] | Uint8Array<ArrayBuffer>;
  readonly extensions: Extension[];
}

async function sign(
  file: string,
  content: Content,
  days: number,
  signer: Signer,
  behind = '',
): Promise<Made> {
  const x509 = await library();
  const der = signer.key.export({ type: 'pkcs8', format: 'der' });
  const notAfter = new Date(Date.now() + days * DAY_MS);
  const certificate = await x509.X509CertificateGenerator.create({
    ...content,
    issuer: signer.subject,
    serialNumber: `01${randomBytes(15).toString('hex')}`,
    notBefore: new Date(Math.min(Date.now(), notAfter.getTime()) - EARLY_MS),
    notAfter,
    signingAlgorithm: ALGORITHM,
    signingKey: await webcrypto.subtle.importKey('pkcs8', der, ALGORITHM, false, ['sign']),
  });
  replace(file, `${certificate.toString('pem')}\n${behind}`, 0o644);
  return { file, expiresAt: certificate.notAfter.getTime() };
}

/** Returns the authority of a directory; `ca.crt` may hold others beside it. @throws RingkeepError INVALID_ARGUMENT */
async function openAuthority(
  directory: string,
): Promise<Signer & { readonly all: X509Certificate[]; readonly own: X509Certificate }> {
  const x509 = await library();
  const [certFile, keyFile] = [join(directory, 'ca.crt'), join(directory, 'ca.key')];
  if (!existsSync(keyFile))
    throw invalid(
      `${keyFile} is not there: run this where the authority's key is kept, or make one with \`ringkeep certs init\``,
    );
  const [certs, keyText] = [readPem('the authority', certFile), readPem('the key', keyFile)];
  try {
    const key = createPrivateKey(keyText);
    const all = x509.PemConverter.decode(certs).map((der) => new x509.X509Certificate(der));
    const own = all.find(({ publicKey }) => Buffer.from(publicKey.rawData).equals(publicPart(key)));
    if (own !== undefined && key.asymmetricKeyDetails?.namedCurve === 'prime256v1')
      return { key, subject: own.subjectName, all, own };
  } catch {
    // Told below.
  }
  throw invalid(`${keyFile} and ${certFile} are no authority that \`ringkeep certs init\` has made`);
}

/** Makes an authority. @throws RingkeepError INVALID_ARGUMENT if the directory has one */
export async function initAuthority(directory: string, days = AUTHORITY_DAYS): Promise<Made> {
  const x509 = await library();
  const [file, keyFile] = [join(directory, 'ca.crt'), join(directory, 'ca.key')];
  if (existsSync(file) || existsSync(keyFile)) throw invalid(`${directory} has an authority already`);
  mkdirSync(directory, { recursive: true, mode: 0o700 });
  const key = newKey();
  writeFileSync(keyFile, pemOf(key), { mode: 0o600, flag: 'wx', flush: true });
  const subject = `CN=Ringkeep authority ${randomBytes(4).toString('hex')}`;
  const publicKey = publicPart(key);
  const extensions = [
    new x509.BasicConstraintsExtension(true, 0, true),
    new x509.KeyUsagesExtension(x509.KeyUsageFlags.keyCertSign | x509.KeyUsageFlags.cRLSign, true),
    await x509.SubjectKeyIdentifierExtension.create(publicKey),
  ];
  return sign(file, { subject, publicKey, extensions }, days, { key, subject });
}

function checkHost(host: string): { type: 'ip' | 'dns'; value: string } {
  const value = host.replace(/^\[(.*)\]$/, '$1');
  if (isIP(value) !== 0) return { type: 'ip', value };
  if (value.includes(':')) throw invalid(`${host} is no host: leave the port out`);
  parseAddress(`${value.replace(/^\*\./, '')}:1`);
  return { type: 'dns', value: value.toLowerCase() };
}

/** Makes a key and a certificate, in the place of those that are there. @throws RingkeepError INVALID_ARGUMENT */
export async function issue(
  directory: string,
  { role, name, hosts = [], days = HOLDER_DAYS }: Wanted,
): Promise<Made> {
  if (!/^[A-Za-z0-9][\w.@-]{0,63}$/.test(name))
    throw invalid('a name has 1 to 64 letters, digits and . _ - @');
  const names = [...new Set(hosts)].map(checkHost);
  const [x509, authority] = [await library(), await openAuthority(directory)];
  const files = certificateFiles(directory, role, name);
  const key = newKey();
  const publicKey = publicPart(key);
  const { serverAuth, clientAuth } = x509.ExtendedKeyUsage;
  const extensions = [
    new x509.BasicConstraintsExtension(false, undefined, true),
    new x509.KeyUsagesExtension(x509.KeyUsageFlags.digitalSignature, true),
    new x509.ExtendedKeyUsageExtension(role === 'user' ? [clientAuth] : [serverAuth, clientAuth]),
    await x509.SubjectKeyIdentifierExtension.create(publicKey),
    await x509.AuthorityKeyIdentifierExtension.create(publicPart(authority.key)),
    ...(names.length > 0 ? [new x509.SubjectAlternativeNameExtension(names)] : []),
  ];
  const subject = new x509.Name([{ OU: [`ringkeep-${role}`] }, { CN: [name] }]);
  replace(files.key, pemOf(key), 0o600);
  return sign(files.cert, { subject, publicKey, extensions }, days, authority);
}

/** What is renewed. */
export interface Renewal {
  /** Default: a year. */
  readonly days?: number;
  /** Only what ends within so many days; default: all holders. The authority is renewed where it would end before them. */
  readonly withinDays?: number;
  /** Says by the name of a file whether it is renewed; default: all are. */
  readonly takes?: (file: string) => boolean;
}

/** Signs the certificates of a directory anew, with their keys and names. @throws RingkeepError INVALID_ARGUMENT */
export async function renew(
  directory: string,
  { days = HOLDER_DAYS, withinDays, takes = () => true }: Renewal = {},
): Promise<Made[]> {
  const [x509, authority] = [await library(), await openAuthority(directory)];
  const contentOf = ({ subjectName, publicKey, extensions }: X509Certificate) => ({
    subject: subjectName,
    publicKey,
    extensions,
  });
  const endsWithin = ({ notAfter }: X509Certificate, count: number) =>
    notAfter.getTime() < Date.now() + count * DAY_MS;
  const made: Made[] = [];
  if (endsWithin(authority.own, withinDays ?? days)) {
    const file = join(directory, 'ca.crt');
    const others = authority.all
      .filter((one) => one !== authority.own)
      .map((one) => `${one.toString('pem')}\n`);
    made.push(
      await sign(file, contentOf(authority.own), Math.max(days, AUTHORITY_DAYS), authority, others.join('')),
    );
  }
  for (const name of readdirSync(directory)
    .filter((one) => HOLDER_FILE.test(one) && takes(one))
    .sort()) {
    const file = join(directory, name);
    let old: X509Certificate;
    try {
      old = new x509.X509Certificate(readPem('the certificate', file));
    } catch {
      throw invalid(`${file} holds no certificate`);
    }
    // Whatever was put here must not get the authority's signature.
    const isOwn = await old.verify({ publicKey: authority.own.publicKey, signatureOnly: true });
    if (isOwn && endsWithin(old, withinDays ?? Number.POSITIVE_INFINITY))
      made.push(await sign(file, contentOf(old), days, authority));
  }
  return made;
}
