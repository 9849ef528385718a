/**
 * The certificate of a node or a router, with its key and the authorities that it trusts. The files are looked at again and again.
 * INVARIANT: what is in use was checked as a whole; files that are half written or wrong change nothing but the log.
 */
import { createPrivateKey, X509Certificate } from 'node:crypto';
import { createSecureContext, type SecureContext, type SecureContextOptions } from 'node:tls';
import { type CertificateFiles, certificateFiles, readPem } from '../../common/disk/certificate-files.ts';
import { RingkeepError } from '../../common/errors.ts';
import { CERTIFICATE_WARNING_MS } from '../../common/limits.ts';
import type { Log } from '../../common/log.ts';
import { type Holder, holderOf, protocolOptions } from '../dial/index.ts';
import { describe } from '../protocol/index.ts';

/** What makes a node or a router secure. */
export interface SecurityOptions {
  /** A directory of `ringkeep certs`. */
  readonly certs?: string | undefined;
  /** Files in PEM, in the place of those there. */
  readonly ca?: string | undefined;
  readonly cert?: string | undefined;
  readonly key?: string | undefined;
  /** Default: 1.3. */
  readonly tlsMin?: '1.2' | '1.3' | undefined;
  /** While a cluster is switched: plain text is taken too, from anybody and for anything, and spoken to who knows no TLS. */
  readonly allowPlain?: boolean | undefined;
  /** Default: `audit.jsonl` in the data directory; without one, the log. */
  readonly auditLog?: string | undefined;
}

interface Loaded {
  readonly options: SecureContextOptions;
  readonly context: SecureContext;
  /** Of the certificate or what it rests on, whichever ends first; ms since 1970. */
  readonly expiresAt: number;
}

const DAY_MS = 24 * 3_600_000;
const CHAIN_MAX = 8;

function invalid(text: string, cause?: unknown): RingkeepError {
  return new RingkeepError('INVALID_ARGUMENT', text, 'not_applied', { cause });
}

/** Returns the paths that the options name. @throws RingkeepError INVALID_ARGUMENT */
export function filesOf({ certs, ...own }: SecurityOptions, { role, name }: Holder): CertificateFiles {
  const usual = certs === undefined ? undefined : certificateFiles(certs, role, name);
  const { ca = usual?.ca, cert = usual?.cert, key = usual?.key } = own;
  if (ca === undefined || cert === undefined || key === undefined)
    throw invalid('TLS needs --certs DIR, or all of --tls-ca, --tls-cert and --tls-key');
  return { ca, cert, key };
}

function certificatesIn(file: string, text: string): X509Certificate[] {
  const blocks = text.match(/-----BEGIN CERTIFICATE-----[^-]+-----END CERTIFICATE-----/g);
  try {
    return blocks!.map((block) => new X509Certificate(block));
  } catch (cause) {
    throw invalid(`${file} holds no certificate`, cause);
  }
}

/** Returns when the way from a certificate to a trusted root ends; of an authority that is there twice the later one counts. */
function chainEnd(
  certificate: X509Certificate,
  between: X509Certificate[],
  trusted: X509Certificate[],
  depth = 0,
): number {
  const own = Date.parse(certificate.validTo);
  if (trusted.includes(certificate) && certificate.checkIssued(certificate)) return own;
  const issuers = [...trusted, ...between].filter(
    (one) =>
      one !== certificate &&
      depth < CHAIN_MAX &&
      certificate.checkIssued(one) &&
      certificate.verify(one.publicKey),
  );
  return Math.min(own, Math.max(0, ...issuers.map((one) => chainEnd(one, between, trusted, depth + 1))));
}

function check(files: CertificateFiles, texts: CertificateFiles, { role, name }: Holder): number {
  const [own, ...between] = certificatesIn(files.cert, texts.cert) as [X509Certificate, ...X509Certificate[]];
  const holder = holderOf(own.toLegacyObject());
  if (holder?.role !== role || holder.name !== name) {
    const whose = holder === null ? 'names nobody' : `is that of ${holder.role} ${holder.name}`;
    throw invalid(`${files.cert} ${whose}; this process needs OU=ringkeep-${role} and CN=${name}`);
  }
  let fits: boolean;
  try {
    fits = own.checkPrivateKey(createPrivateKey(texts.key));
  } catch (cause) {
    throw invalid(`${files.key} holds no private key`, cause);
  }
  if (!fits) throw invalid(`${files.key} is not the key of ${files.cert}`);
  // Both ways: 1 is for servers, 2 for clients. Without the extension it is for everything.
  if (own.keyUsage && ![1, 2].every((use) => own.keyUsage.includes(`1.3.6.1.5.5.7.3.${use}`)))
    throw invalid(`${files.cert} needs the extended key usages serverAuth and clientAuth`);
  const expiresAt = chainEnd(own, between, certificatesIn(files.ca, texts.ca));
  if (expiresAt === 0) throw invalid(`${files.cert} is of another authority than ${files.ca}`);
  if (expiresAt <= Date.now())
    throw invalid(
      `${files.cert} or its authority has run out on ${new Date(expiresAt).toISOString()}: run \`ringkeep certs renew\``,
    );
  if (Date.parse(own.validFrom) > Date.now())
    throw invalid(`${files.cert} is not valid yet: compare the clocks`);
  return expiresAt;
}

/** See the head of this file. */
export class OwnCertificate {
  readonly #files: CertificateFiles;
  readonly #holder: Holder;
  readonly #protocol: SecureContextOptions;
  readonly #log: Log;
  #loaded: Loaded;
  #trouble = '';
  #warnedAt = 0;

  /** @throws RingkeepError INVALID_ARGUMENT */
  constructor(options: SecurityOptions, holder: Holder, log: Log) {
    this.#files = filesOf(options, holder);
    this.#holder = holder;
    this.#protocol = protocolOptions(`TLSv${options.tlsMin ?? '1.3'}`);
    this.#log = log;
    let texts: CertificateFiles;
    try {
      texts = this.#read();
    } catch (error) {
      if (options.certs === undefined) throw error;
      const command = `ringkeep certs ${holder.role} ${holder.name}`;
      throw invalid(
        `${describe(error as RingkeepError)}; \`${command}\` makes this process's certificate`,
        error,
      );
    }
    this.#loaded = this.#load(texts);
    this.#warn();
  }

  get current(): Loaded {
    return this.#loaded;
  }

  /** Takes up files that have changed, and warns once a day of a near end. */
  look(): void {
    try {
      const texts = this.#read();
      const { ca, cert, key } = this.#loaded.options;
      if (texts.ca !== ca || texts.cert !== cert || texts.key !== key) {
        this.#loaded = this.#load(texts);
        this.#warnedAt = 0;
        this.#log.info('certificate_renewed', { expiresAt: new Date(this.#loaded.expiresAt).toISOString() });
      }
      this.#trouble = '';
    } catch (error) {
      if (!(error instanceof RingkeepError)) throw error;
      if (error.message !== this.#trouble)
        this.#log.warn('certificate_not_taken', { reason: describe(error) });
      this.#trouble = error.message;
    }
    this.#warn();
  }

  #read(): CertificateFiles {
    const { ca, cert, key } = this.#files;
    return {
      ca: readPem('the authority', ca),
      cert: readPem('the certificate', cert),
      key: readPem('the key', key),
    };
  }

  #load(texts: CertificateFiles): Loaded {
    const expiresAt = check(this.#files, texts, this.#holder);
    const options = { ...this.#protocol, ...texts };
    try {
      return { options, context: createSecureContext(options), expiresAt };
    } catch (cause) {
      throw invalid(`${this.#files.cert} cannot be used: ${(cause as Error).message}`, cause);
    }
  }

  #warn(): void {
    const now = Date.now();
    const leftMs = this.#loaded.expiresAt - now;
    if (leftMs > CERTIFICATE_WARNING_MS || now - this.#warnedAt < DAY_MS) return;
    this.#warnedAt = now;
    const fields = {
      file: this.#files.cert,
      days: Math.floor(leftMs / DAY_MS),
      expiresAt: new Date(now + leftMs).toISOString(),
    };
    this.#log[leftMs < 7 * DAY_MS ? 'error' : 'warn']('certificate_expires', fields);
  }
}
