/**
 * Which cluster a command means, and how it gets in: by its flags, else by the environment, else by what is stored, which is a context
 * or the note of a secure `up`. A context that `--context` names counts as a flag.
 * INVARIANT: stored credentials are used only for a URL all of whose addresses are stored with them, and only with TLS.
 * INVARIANT: the URL that comes out has no credentials in it.
 */
import { type AccessOptions, credentialsOf } from '../../client/api/index.ts';
import { readPem } from '../../common/disk/certificate-files.ts';
import { connectorWith, formatAddress, parseClusterUrl, parseUrlAccess } from '../../wire/dial/index.ts';
import type { Connector } from '../../wire/protocol/index.ts';
import { type Context, contextNamed, readConfig, readSecret, type Stored } from './config.ts';
import { type LocalCluster, localClusters } from './local-clusters.ts';
import { type AccessFlags, given } from './options.ts';
import { invalid } from './wording.ts';

/** The way into a cluster. */
export interface Reach {
  /** It may be printed. */
  readonly url: string;
  /** For `connect`; empty for an open cluster. */
  readonly access: AccessOptions;
  /** For the calls of administration. */
  readonly connector: Connector;
  /** The name of the context that is used. */
  readonly context?: string;
}

/** What is stored of the cluster that a command means. */
export interface Found {
  /** As it was given. */
  readonly url: string;
  readonly context?: string;
  readonly local?: LocalCluster;
  readonly stored?: Context;
}

/** Who signs in; one way of these. */
export type SignIn = Pick<Stored, 'token' | 'tokenFile' | 'cert' | 'key'> & {
  readonly username?: string | undefined;
  readonly password?: string | undefined;
};

const fromEnvironment = (name: string): string | undefined => process.env[`RINGKEEP_${name}`] || undefined;

function addressesOf(url: string): string[] {
  return parseClusterUrl(url).map(formatAddress);
}

/** Returns a URL with TLS and without credentials. */
export function secureUrl(url: string): string {
  return `ringkeeps://${addressesOf(url).join(',')}`;
}

/** Tells whether a URL names no address but those of `own`. */
export function isWithin(url: string, own: string): boolean {
  const spelled = (text: string) =>
    addressesOf(text).map((address) => address.toLowerCase().replace(/^localhost:/, '127.0.0.1:'));
  const known = spelled(own);
  return spelled(url).every((address) => known.includes(address));
}

/** The context of a URL that was given: the current one, or the only one with these addresses. */
function contextAt(url: string): Pick<Found, 'context' | 'stored'> {
  const { current, contexts } = readConfig();
  const fitting = [...contexts].filter(([, one]) => isWithin(url, one.url));
  const found = fitting.length === 1 ? fitting[0] : fitting.find(([name]) => name === current);
  return found === undefined ? {} : { context: found[0], stored: found[1] };
}

/** Returns the name of the context that counts where no URL is given. */
export function currentContext(): string | null {
  return fromEnvironment('CONTEXT') ?? readConfig().current;
}

/** Returns the URL that a command means, and what is stored for it. @throws RingkeepError INVALID_ARGUMENT */
export function findStored(flags: AccessFlags): Found {
  const { url, urlFrom = 'cli' } = flags;
  const context = flags.context ?? (urlFrom === 'default' ? currentContext() : null);
  if (context !== null) {
    const stored = contextNamed(readConfig(), context);
    if (urlFrom !== 'cli') return { url: stored.url, context, stored };
    if (!isWithin(url, stored.url))
      throw invalid(
        `--url names other addresses than context ${context}, whose credentials are not for them`,
      );
    return {
      url: parseUrlAccess(stored.url).isSecure && !url.startsWith('ringkeeps:') ? secureUrl(url) : url,
      context,
      stored,
    };
  }
  const local = localClusters().find((one) => isWithin(url, one.url));
  if (local !== undefined) return { url, local, stored: local };
  return { url, ...(parseUrlAccess(url).isSecure && contextAt(url)) };
}

/** Returns what the flags say of trust and credentials. */
export function storedIn(flags: AccessFlags): Stored {
  const { tlsCa: ca, tlsCert: cert, tlsKey: key, tlsServername: servername, tokenFile } = flags;
  if ((cert === undefined) !== (key === undefined)) throw invalid('--tls-cert and --tls-key go together');
  return given({ ca, cert, key, servername, tokenFile });
}

/** Returns what the environment says of them. */
export function storedInEnvironment(): Stored & SignIn {
  const [ca, cert, key, token, username, password] = [
    'CA',
    'CERT',
    'KEY',
    'TOKEN',
    'USERNAME',
    'PASSWORD',
  ].map(fromEnvironment);
  return given({ ca, cert, key, token, ...(token === undefined && { username, password }) });
}

/** The same for a cluster that was found: nothing, if that is by a context and RINGKEEP_URL names another one. */
export function environmentFor({ url, context }: Found): Stored & SignIn {
  const own = fromEnvironment('URL');
  return context !== undefined && own !== undefined && !isWithin(url, own) ? {} : storedInEnvironment();
}

/** Tells whether something names who signs in. */
export function signsIn({ token, tokenFile, username, cert }: SignIn): boolean {
  return (token ?? tokenFile ?? username ?? cert) !== undefined;
}

/** Returns the way into a secure cluster with just these credentials. @throws RingkeepError INVALID_ARGUMENT */
export function reachWith(url: string, { ca, servername }: Stored, signIn: SignIn): Reach {
  const { tokenFile, username, password } = signIn;
  const pem = (what: string, file?: string) => (file === undefined ? undefined : readPem(what, file));
  const token = signIn.token ?? (tokenFile === undefined ? undefined : readSecret('token', tokenFile));
  const showsOwn = (token ?? username) === undefined;
  const tls = given({
    ca: pem('the authority', ca),
    servername,
    ...(showsOwn && { cert: pem('the certificate', signIn.cert), key: pem('the key', signIn.key) }),
  });
  const access = { tls, ...given({ token, username, password }) };
  return { url: secureUrl(url), access, connector: connectorWith(credentialsOf(undefined, access)) };
}

/** Returns the way into an open cluster. */
export function openReach(url: string): Reach {
  return { url, access: {}, connector: connectorWith(null) };
}

/** Returns the way to what was found; `signIn` takes the place of all other credentials. @throws RingkeepError INVALID_ARGUMENT */
export function reachOfFound(flags: AccessFlags, found: Found, signIn?: SignIn): Reach {
  const { url, context, local, stored = {} } = found;
  const { isSecure, ...ofUrl } = parseUrlAccess(url);
  const ofFlags = storedIn(flags);
  if (!isSecure && local === undefined) {
    if (signIn === undefined && Object.keys(ofFlags).length === 0)
      return { ...openReach(url), ...given({ context }) };
    if (flags.urlFrom !== 'default' || context !== undefined)
      throw invalid(`${url} is plain text, and credentials are sent only by TLS: write ringkeeps://`);
  }
  const later = [environmentFor(found), stored];
  const sources: (Stored & SignIn)[] = [
    ofFlags,
    ofUrl,
    ...(flags.context === undefined ? later : later.reverse()),
  ];
  const first = (field: 'ca' | 'servername') => sources.find((one) => one[field] !== undefined)?.[field];
  const trust = { ca: first('ca'), servername: first('servername') };
  return { ...reachWith(url, trust, signIn ?? sources.find(signsIn) ?? {}), ...given({ context }) };
}

const resolved = new WeakMap<AccessFlags, Reach>();

/**
 * Returns the cluster that a command means, and the way into it; the same each time for the same flags.
 * @throws RingkeepError INVALID_ARGUMENT
 */
export function resolveCluster(flags: AccessFlags & { readonly reach?: Reach }): Reach {
  const reach = flags.reach ?? resolved.get(flags) ?? reachOfFound(flags, findStored(flags));
  resolved.set(flags, reach);
  return reach;
}

/** Returns the flags for one address of their cluster, with the same credentials. */
export function atAddress<Flags extends AccessFlags>(
  flags: Flags,
  address: string,
): Flags & { reach: Reach } {
  const reach = resolveCluster(flags);
  return { ...flags, reach: { ...reach, url: `ringkeep${reach.access.tls ? 's' : ''}://${address}` } };
}
