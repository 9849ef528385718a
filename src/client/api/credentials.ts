/**
 * How a client signs in and whom it trusts: from its options, else from its URL, else from the environment.
 * INVARIANT: without TLS nothing of it is sent, and the environment is not looked at.
 */
import { createSecureContext, type SecureContext } from 'node:tls';
import { readPem } from '../../common/disk/certificate-files.ts';
import { RingkeepError } from '../../common/errors.ts';
import { type Credentials, parseUrlAccess, protocolOptions } from '../../wire/dial/index.ts';
import { checkOptionNames, invalid } from '../calls/index.ts';

/** Whom a client trusts, and what it shows. Certificates and keys are the contents of files in PEM. */
export interface TlsOptions {
  /** The cluster's authority, its `ca.crt`. Default: the file in `RINGKEEP_CA`, else the authorities of Node.js. */
  readonly ca?: string | Uint8Array;
  /** A user's certificate, to sign in with. Default: the file in `RINGKEEP_CERT`. */
  readonly cert?: string | Uint8Array;
  /** Its key. Default: the file in `RINGKEEP_KEY`. */
  readonly key?: string | Uint8Array;
  /** The host that the certificates of all servers name; default: the one that is dialed. */
  readonly servername?: string;
  /** The earliest version of TLS; default: `TLSv1.3`. */
  readonly minVersion?: 'TLSv1.2' | 'TLSv1.3';
}

/** The options of `connect` for a secure cluster. */
export interface AccessOptions {
  /** A token of the cluster or of an identity provider, or a function that is asked for one at each new connection. Default: `RINGKEEP_TOKEN`. */
  readonly token?: string | (() => string | Promise<string>);
  /** Who signs in with `password`. Default: `RINGKEEP_USERNAME`. */
  readonly username?: string;
  /** That of `username`. Default: `RINGKEEP_PASSWORD`. */
  readonly password?: string;
  /** Speaks TLS, as a `ringkeeps://` URL does too. */
  readonly tls?: boolean | TlsOptions;
}

type LoginOptions = {
  readonly [Name in 'token' | 'username' | 'password']?: AccessOptions[Name] | undefined;
};

const TLS_NAMES: ReadonlySet<string> = new Set(['ca', 'cert', 'key', 'servername', 'minVersion']);

const fromEnvironment = (name: string): string | undefined => process.env[`RINGKEEP_${name}`] || undefined;
const hasLogin = ({ token, username, password }: LoginOptions): boolean =>
  (token ?? username ?? password) !== undefined;

function bearerHeader(token: unknown): string {
  // As it was read from a file, with the end of its line.
  const text = typeof token === 'string' ? token.trim() : '';
  if (!/^[!-~]+$/.test(text)) throw invalid('token must be printable ASCII without spaces');
  return `Bearer ${text}`;
}

function authorizationOf({ token, username, password }: LoginOptions): Credentials['authorization'] {
  if (token !== undefined && (username ?? password) !== undefined)
    throw invalid('give a token, or a username and a password, not both');
  if (typeof token === 'function') {
    return async () => {
      try {
        return bearerHeader(await token());
      } catch (cause) {
        // A provider that is away for a moment is asked again.
        throw new RingkeepError('UNAVAILABLE', `the token function failed: ${String(cause)}`, 'not_applied', {
          cause,
        });
      }
    };
  }
  if ((token ?? username ?? password) === undefined) return undefined;
  if (token === undefined && (typeof username !== 'string' || typeof password !== 'string'))
    throw invalid('username and password must both be set, as strings');
  const authorization =
    token === undefined
      ? `Basic ${Buffer.from(`${username}:${password}`).toString('base64')}`
      : bearerHeader(token);
  return async () => authorization;
}

function resolvePem(
  name: 'ca' | 'cert' | 'key',
  given: TlsOptions['ca'],
  useEnvironment: boolean,
): string | undefined {
  if (given === undefined) {
    const file = useEnvironment ? fromEnvironment(name.toUpperCase()) : undefined;
    return file && readPem(`RINGKEEP_${name.toUpperCase()}`, file);
  }
  const text = given instanceof Uint8Array ? Buffer.from(given).toString() : given;
  if (typeof text === 'string' && text.includes('-----BEGIN ')) return text;
  throw invalid(`tls.${name} takes the contents of a file in PEM, not its path`);
}

/** Returns what gives the context; one of the environment's files is made anew for each connection, so that renewed ones are taken up. */
function createContextProvider(tls: TlsOptions, hasOtherLogin: boolean): () => SecureContext {
  const { minVersion } = tls;
  if (minVersion !== undefined && minVersion !== 'TLSv1.2' && minVersion !== 'TLSv1.3')
    throw invalid('tls.minVersion must be TLSv1.2 or TLSv1.3');
  const usesEnvironmentCert = !hasOtherLogin && (tls.cert ?? tls.key) === undefined;
  let cached: { readonly cacheKey: string; readonly context: SecureContext } | undefined;
  const load = (): SecureContext => {
    const pems = {
      ca: resolvePem('ca', tls.ca, true),
      cert: resolvePem('cert', tls.cert, usesEnvironmentCert),
      key: resolvePem('key', tls.key, usesEnvironmentCert),
    };
    if ((pems.cert === undefined) !== (pems.key === undefined))
      throw invalid('a client certificate and its key must both be set');
    const cacheKey = JSON.stringify(pems);
    try {
      if (cached?.cacheKey !== cacheKey)
        cached = { cacheKey, context: createSecureContext({ ...protocolOptions(minVersion), ...pems }) };
    } catch (cause) {
      throw invalid(`the certificate and key cannot be used: ${(cause as Error).message}`);
    }
    return cached.context;
  };
  load();
  return () => {
    try {
      return load();
    } catch {
      // The files are being replaced.
      return cached!.context;
    }
  };
}

/**
 * Returns what connections to a cluster are opened with; null: plain text.
 * @throws RingkeepError INVALID_ARGUMENT
 */
export function credentialsOf(url: string | undefined, options: AccessOptions): Credentials | null {
  const { isSecure, ...urlLogin } = url === undefined ? { isSecure: false } : parseUrlAccess(url);
  const { tls = isSecure } = options;
  if (tls === false) {
    if (isSecure) throw invalid('ringkeeps:// requires TLS: remove `tls: false`');
    if (hasLogin(options)) throw invalid('credentials require TLS: use ringkeeps://, or set `tls: true`');
    return null;
  }
  if (tls !== true && (tls === null || typeof tls !== 'object'))
    throw invalid('tls must be true, false or an object');
  const tlsOptions = tls === true ? {} : tls;
  checkOptionNames('tls', tlsOptions, TLS_NAMES);
  if (tlsOptions.servername !== undefined && typeof tlsOptions.servername !== 'string')
    throw invalid('tls.servername must be a string');
  const [token, username, password] = ['TOKEN', 'USERNAME', 'PASSWORD'].map(fromEnvironment);
  const environmentLogin =
    tlsOptions.cert !== undefined ? {} : token === undefined ? { username, password } : { token };
  const authorization = authorizationOf([options, urlLogin].find(hasLogin) ?? environmentLogin);
  return {
    context: createContextProvider(tlsOptions, authorization !== undefined),
    authorization,
    servername: tlsOptions.servername,
  };
}
