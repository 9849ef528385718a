/**
 * How a client signs in and whom it trusts: from its options, else from its URL, else from the environment.
 * INVARIANT: without TLS nothing of it is sent, and the environment is not looked at.
 */
import { createSecureContext, type SecureContext } from 'node:tls';
import { readPem } from '../../common/disk/certificate-files.ts';
import { RingkeepError } from '../../common/errors.ts';
import { type Credentials, parseUrlAccess, protocolOptions } from '../../wire/dial/index.ts';
import { checkNames, invalid } from '../calls/index.ts';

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

type SignIn = { readonly [Name in 'token' | 'username' | 'password']?: AccessOptions[Name] | undefined };

const TLS_NAMES: ReadonlySet<string> = new Set(['ca', 'cert', 'key', 'servername', 'minVersion']);

const fromEnvironment = (name: string): string | undefined => process.env[`RINGKEEP_${name}`] || undefined;
const signsIn = ({ token, username, password }: SignIn): boolean =>
  (token ?? username ?? password) !== undefined;

function bearer(token: unknown): string {
  // As it was read from a file, with the end of its line.
  const text = typeof token === 'string' ? token.trim() : '';
  if (!/^[!-~]+$/.test(text)) throw invalid('a token is a text without spaces');
  return `Bearer ${text}`;
}

function authorizationOf({ token, username, password }: SignIn): Credentials['authorization'] {
  if (token !== undefined && (username ?? password) !== undefined)
    throw invalid('give a token, or a username and a password, not both');
  if (typeof token === 'function') {
    return async () => {
      try {
        return bearer(await token());
      } catch (cause) {
        // A provider that is away for a moment is asked again.
        throw new RingkeepError(
          'UNAVAILABLE',
          `the function has brought no token: ${String(cause)}`,
          'not_applied',
          { cause },
        );
      }
    };
  }
  if ((token ?? username ?? password) === undefined) return undefined;
  if (token === undefined && (typeof username !== 'string' || typeof password !== 'string'))
    throw invalid('username and password go together, as texts');
  const authorization =
    token === undefined
      ? `Basic ${Buffer.from(`${username}:${password}`).toString('base64')}`
      : bearer(token);
  return async () => authorization;
}

function pemOf(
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
function contextOf(tls: TlsOptions, signsInOtherwise: boolean): () => SecureContext {
  const { minVersion } = tls;
  if (minVersion !== undefined && minVersion !== 'TLSv1.2' && minVersion !== 'TLSv1.3')
    throw invalid('tls.minVersion must be TLSv1.2 or TLSv1.3');
  const showsOwn = !signsInOtherwise && (tls.cert ?? tls.key) === undefined;
  let made: { readonly of: string; readonly context: SecureContext } | undefined;
  const make = (): SecureContext => {
    const pems = {
      ca: pemOf('ca', tls.ca, true),
      cert: pemOf('cert', tls.cert, showsOwn),
      key: pemOf('key', tls.key, showsOwn),
    };
    if ((pems.cert === undefined) !== (pems.key === undefined))
      throw invalid('a certificate and its key go together');
    const of = JSON.stringify(pems);
    try {
      if (made?.of !== of)
        made = { of, context: createSecureContext({ ...protocolOptions(minVersion), ...pems }) };
    } catch (cause) {
      throw invalid(`the certificate and key cannot be used: ${(cause as Error).message}`);
    }
    return made.context;
  };
  make();
  return () => {
    try {
      return make();
    } catch {
      // The files are being replaced.
      return made!.context;
    }
  };
}

/**
 * Returns what connections to a cluster are opened with; null: plain text.
 * @throws RingkeepError INVALID_ARGUMENT
 */
export function credentialsOf(url: string | undefined, options: AccessOptions): Credentials | null {
  const { isSecure, ...ofUrl } = url === undefined ? { isSecure: false } : parseUrlAccess(url);
  const { tls = isSecure } = options;
  if (tls === false) {
    if (isSecure) throw invalid('ringkeeps:// speaks TLS: leave `tls: false` out');
    if (signsIn(options))
      throw invalid('credentials are sent only by TLS: write ringkeeps://, or say `tls: true`');
    return null;
  }
  if (tls !== true && (tls === null || typeof tls !== 'object'))
    throw invalid('tls must be true, false or an object');
  const trust = tls === true ? {} : tls;
  checkNames('tls', trust, TLS_NAMES);
  if (trust.servername !== undefined && typeof trust.servername !== 'string')
    throw invalid('tls.servername must be a string');
  const [token, username, password] = ['TOKEN', 'USERNAME', 'PASSWORD'].map(fromEnvironment);
  const ofEnvironment =
    trust.cert !== undefined ? {} : token === undefined ? { username, password } : { token };
  const authorization = authorizationOf([options, ofUrl].find(signsIn) ?? ofEnvironment);
  return {
    context: contextOf(trust, authorization !== undefined),
    authorization,
    servername: trust.servername,
  };
}
