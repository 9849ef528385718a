/**
 * Combines CA certificates, a certificate and its private key into the options of a TLS context.
 * INVARIANT: the options contain exactly the certificates that were parsed and checked here.
 */
import { type KeyObject, sign, verify, type X509Certificate } from 'node:crypto';
import { createSecureContext, type SecureContext, type SecureContextOptions } from 'node:tls';
import type { RingkeepError } from '../../common/errors.ts';
import { type Certificate, parseCertificates, parsePrivateKey } from './pem.ts';
import { Reloadable } from './reloadable.ts';
import { type CredentialSource, unusable } from './source.ts';
import { formatAnchors, isRoot, isSignedBy, selectAnchors } from './trust.ts';

/** The inputs of a TLS context. `cert` and `key` must be both present or both absent. */
export interface TlsSources {
  readonly ca?: CredentialSource | undefined;
  readonly cert?: CredentialSource | undefined;
  readonly key?: CredentialSource | undefined;
}

/** The parsed and checked inputs of a TLS context. */
export interface TlsMaterial {
  /** The options `ca`, `cert` and `key` of `context`, for libraries that create their own context. */
  readonly pems: { readonly ca?: string; readonly cert?: string; readonly key?: string };
  readonly context: SecureContext;
  /** The trusted CAs. Empty without `ca`, in which case the context trusts the CAs of Node.js. */
  readonly anchors: readonly X509Certificate[];
  /** The certificates in `ca` that are not trusted. */
  readonly nonAnchors: readonly X509Certificate[];
  /** The certificate of the key, followed by its intermediates. Empty without `cert`. */
  readonly chain: readonly X509Certificate[];
  /** The time (ms since 1970) at which an intermediate CA in `ca` expires or becomes valid, or Infinity. */
  readonly refreshAt: number;
}

const x509Of = (certificates: readonly Certificate[]): X509Certificate[] =>
  certificates.map(({ x509 }) => x509);

/**
 * Puts the certificate of `key` first, and appends those of its intermediates that only the CA file has. A
 * peer that trusts the root needs them. Returns null if no certificate matches the key.
 */
function buildChain(
  certificates: X509Certificate[],
  key: KeyObject,
  authorities: X509Certificate[],
): X509Certificate[] | null {
  const leaf = certificates.find((one) => one.checkPrivateKey(key));
  if (leaf === undefined) return null;
  const chain = [leaf, ...certificates.filter((one) => one !== leaf)];
  const candidates = authorities.filter((one) => !isRoot(one) && Date.parse(one.validTo) > Date.now());
  // The loop also visits the certificates that it appends.
  for (const certificate of chain) {
    if (chain.some((one) => isSignedBy(certificate, one))) continue;
    const issuer = candidates.find((one) => isSignedBy(certificate, one));
    if (issuer !== undefined) chain.push(issuer);
  }
  return chain;
}

/**
 * Returns whether the certificate verifies signatures of the key. A key file also holds the public key, and
 * `checkPrivateKey` compares only that, so it does not notice damage to the private part.
 */
function signsFor(key: KeyObject, { publicKey }: X509Certificate): boolean {
  const message = Buffer.from('key check');
  // Deno has no default digest for these types, and EdDSA takes none.
  const digest = key.asymmetricKeyType === 'ec' || key.asymmetricKeyType === 'rsa' ? 'sha256' : null;
  try {
    return verify(digest, message, publicKey, sign(digest, message, key));
  } catch {
    return false;
  }
}

/**
 * Reads and checks the sources, and creates a TLS context with the additional `options`.
 * @throws RingkeepError INVALID_ARGUMENT, which names the source that cannot be used
 */
export function loadTls({ ca, cert, key }: TlsSources, options: SecureContextOptions = {}): TlsMaterial {
  if ((cert === undefined) !== (key === undefined))
    throw unusable('a client certificate and its key', 'must both be set');
  const authorities = ca === undefined ? [] : parseCertificates(ca.label, ca.read());
  const anchors = selectAnchors(authorities);
  if (ca !== undefined && anchors.length === 0) {
    const issuer = authorities[0]!.x509.issuer.replaceAll('\n', ', ');
    throw unusable(ca.label, `is not the certificate of a CA: use the certificate of its issuer, ${issuer}`);
  }
  const { pem, refreshAt } = formatAnchors(anchors, Date.now());
  let pems: TlsMaterial['pems'] = ca === undefined ? {} : { ca: pem };
  let chain: X509Certificate[] | null = [];
  if (cert !== undefined && key !== undefined) {
    const certificates = x509Of(parseCertificates(cert.label, cert.read()));
    const privateKey = parsePrivateKey(key.label, key.read());
    chain = buildChain(certificates, privateKey, x509Of(authorities));
    if (chain === null) throw unusable(key.label, `is not the key of ${cert.label}`);
    if (!signsFor(privateKey, chain[0]!))
      throw unusable(key.label, 'is damaged: it cannot make a valid signature; copy the file again');
    pems = {
      ...pems,
      cert: chain.join(''),
      key: privateKey.export({ type: 'pkcs8', format: 'pem' }) as string,
    };
  }
  const nonAnchors = x509Of(authorities.filter((one) => !anchors.includes(one)));
  try {
    const context = createSecureContext({ ...options, ...pems });
    return { pems, context, anchors: x509Of(anchors), nonAnchors, chain, refreshAt };
  } catch (cause) {
    const label = (cert ?? ca)?.label ?? 'TLS';
    throw unusable(label, `cannot be used: ${(cause as Error).message}`, cause);
  }
}

/**
 * Checks that at least one of the `certificates` from `source` is valid now. Does nothing without a source.
 * @throws RingkeepError INVALID_ARGUMENT
 */
export function checkValidity(
  source: CredentialSource | undefined,
  certificates: readonly X509Certificate[],
): void {
  if (source === undefined) return;
  const unexpired = certificates.filter(({ validTo }) => Date.parse(validTo) > Date.now());
  if (unexpired.length === 0)
    throw unusable(source.label, `expired on ${new Date(certificates[0]!.validTo).toISOString()}: renew it`);
  if (unexpired.every(({ validFrom }) => Date.parse(validFrom) > Date.now()))
    throw unusable(source.label, 'is not valid yet: check the system clocks');
}

/**
 * Loads the TLS material of a client, and returns a function that reloads it. Changed files that cannot be
 * used or have expired are passed to `onRefused`, and the previous material stays in use.
 * @throws RingkeepError INVALID_ARGUMENT
 */
export function followTls(
  sources: TlsSources,
  options: SecureContextOptions,
  onRefused: (error: RingkeepError) => void,
): () => TlsMaterial {
  const material = new Reloadable<TlsSources, TlsMaterial>(sources, {
    build: (contents) => loadTls(contents, options),
    checkReplacement: ({ ca, cert }, { anchors, chain }) => {
      checkValidity(ca, anchors);
      checkValidity(cert, chain.slice(0, 1));
    },
    refreshAt: ({ refreshAt }) => refreshAt,
    onRefused,
  });
  // The server reports an expired client certificate, but an expired CA would be blamed on the server.
  checkValidity(sources.ca, material.current.anchors);
  return () => material.reload();
}
