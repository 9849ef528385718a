/**
 * Which cluster a command means, and how it gets in: by its flags, else by the environment, else by what is stored, which is a context
 * or the note of a secure `up`. A context that `--context` names counts as a flag.
 * INVARIANT: stored credentials are used only for a URL all of whose addresses are stored with them, and only with TLS.
 * INVARIANT: the URL that comes out has no credentials in it.
 */
import { type AccessOptions, credentialsOf } from '../../client/api/index.ts';
import { readPem } from '../../common/disk/certificate-files.ts';
import { createConnector, formatAddress, parseClusterUrl, parseUrlAccess } from '../../wire/dial/index.ts';
import type { Connector } from '../../wire/protocol/index.ts';
import { type Context, readConfig, readSecret, requireContext, type StoredCredentials } from './config.ts';
import { invalidArgument } from './format-text.ts';
import { type LocalCluster, localClusters } from './local-clusters.ts';
import { type AccessFlags, omitUndefined } from './options.ts';

/** The way into a cluster. */
export interface ClusterEndpoint {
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
export interface ClusterTarget {
  /** As it was given. */
  readonly url: string;
  readonly context?: string;
  readonly local?: LocalCluster;
  readonly stored?: Context;
}

/** Who signs in; one way of these. */
export type LoginCredentials = Pick<StoredCredentials, 'token' | 'tokenFile' | 'cert' | 'key'> & {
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
export function isAddressSubset(url: string, own: string): boolean {
  const normalize = (text: string) =>
    addressesOf(text).map((address) => address.toLowerCase().replace(/^localhost:/, '127.0.0.1:'));
  const known = normalize(own);
  return normalize(url).every((address) => known.includes(address));
}

/** The context of a URL that was given: the current one, or the only one with these addresses. */
function contextAt(url: string): Pick<ClusterTarget, 'context' | 'stored'> {
  const { current, contexts } = readConfig();
  const matching = [...contexts].filter(([, one]) => isAddressSubset(url, one.url));
  const match = matching.length === 1 ? matching[0] : matching.find(([name]) => name === current);
  return match === undefined ? {} : { context: match[0], stored: match[1] };
}

/** Returns the name of the context that counts where no URL is given. */
export function currentContext(): string | null {
  return fromEnvironment('CONTEXT') ?? readConfig().current;
}

/** Returns the URL that a command means, and what is stored for it. @throws RingkeepError INVALID_ARGUMENT */
export function findTarget(flags: AccessFlags): ClusterTarget {
  const { url, urlFrom = 'cli' } = flags;
  const context = flags.context ?? (urlFrom === 'default' ? currentContext() : null);
  if (context !== null) {
    const stored = requireContext(readConfig(), context);
    if (urlFrom !== 'cli') return { url: stored.url, context, stored };
    if (!isAddressSubset(url, stored.url))
      throw invalidArgument(
        `--url has different addresses from context ${context}, whose credentials are not sent elsewhere: ` +
          'omit --url or --context',
      );
    return {
      url: parseUrlAccess(stored.url).isSecure && !url.startsWith('ringkeeps:') ? secureUrl(url) : url,
      context,
      stored,
    };
  }
  const local = localClusters().find((one) => isAddressSubset(url, one.url));
  if (local !== undefined) return { url, local, stored: local };
  return { url, ...(parseUrlAccess(url).isSecure && contextAt(url)) };
}

/** Returns what the flags say of trust and credentials. */
export function credentialsFromFlags(flags: AccessFlags): StoredCredentials {
  const { tlsCa: ca, tlsCert: cert, tlsKey: key, tlsServername: servername, tokenFile } = flags;
  if ((cert === undefined) !== (key === undefined))
    throw invalidArgument('--tls-cert and --tls-key must be given together');
  return omitUndefined({ ca, cert, key, servername, tokenFile });
}

/** Returns what the environment says of them. */
export function credentialsFromEnv(): StoredCredentials & LoginCredentials {
  const [ca, cert, key, token, username, password] = [
    'CA',
    'CERT',
    'KEY',
    'TOKEN',
    'USERNAME',
    'PASSWORD',
  ].map(fromEnvironment);
  return omitUndefined({ ca, cert, key, token, ...(token === undefined && { username, password }) });
}

/** The same for a cluster that was found: nothing, if that is by a context and RINGKEEP_URL names another one. */
export function envCredentialsFor({ url, context }: ClusterTarget): StoredCredentials & LoginCredentials {
  const own = fromEnvironment('URL');
  return context !== undefined && own !== undefined && !isAddressSubset(url, own) ? {} : credentialsFromEnv();
}

/** Tells whether something names who signs in. */
export function hasIdentity({ token, tokenFile, username, cert }: LoginCredentials): boolean {
  return (token ?? tokenFile ?? username ?? cert) !== undefined;
}

/** Returns the way into a secure cluster with just these credentials. @throws RingkeepError INVALID_ARGUMENT */
export function secureEndpoint(
  url: string,
  { ca, servername }: StoredCredentials,
  credentials: LoginCredentials,
): ClusterEndpoint {
  const { tokenFile, username, password } = credentials;
  const pem = (label: string, file?: string) => (file === undefined ? undefined : readPem(label, file));
  const token = credentials.token ?? (tokenFile === undefined ? undefined : readSecret('token', tokenFile));
  const usesCertificate = (token ?? username) === undefined;
  const tls = omitUndefined({
    ca: pem('the CA certificate', ca),
    servername,
    ...(usesCertificate && {
      cert: pem('the certificate', credentials.cert),
      key: pem('the key', credentials.key),
    }),
  });
  const access = { tls, ...omitUndefined({ token, username, password }) };
  return { url: secureUrl(url), access, connector: createConnector(credentialsOf(undefined, access)) };
}

/** Returns the way into an open cluster. */
export function plainEndpoint(url: string): ClusterEndpoint {
  return { url, access: {}, connector: createConnector(null) };
}

/** Returns the way to what was found; `signIn` takes the place of all other credentials. @throws RingkeepError INVALID_ARGUMENT */
export function resolveEndpoint(
  flags: AccessFlags,
  target: ClusterTarget,
  credentials?: LoginCredentials,
): ClusterEndpoint {
  const { url, context, local, stored = {} } = target;
  const { isSecure, ...fromUrl } = parseUrlAccess(url);
  const fromFlags = credentialsFromFlags(flags);
  if (!isSecure && local === undefined) {
    if (credentials === undefined && Object.keys(fromFlags).length === 0)
      return { ...plainEndpoint(url), ...omitUndefined({ context }) };
    if (flags.urlFrom !== 'default' || context !== undefined)
      throw invalidArgument(`${url} is plain text, and credentials are sent only over TLS: use ringkeeps://`);
  }
  const fallbacks = [envCredentialsFor(target), stored];
  const sources: (StoredCredentials & LoginCredentials)[] = [
    fromFlags,
    fromUrl,
    ...(flags.context === undefined ? fallbacks : fallbacks.reverse()),
  ];
  const first = (field: 'ca' | 'servername') => sources.find((one) => one[field] !== undefined)?.[field];
  const trust = { ca: first('ca'), servername: first('servername') };
  return {
    ...secureEndpoint(url, trust, credentials ?? sources.find(hasIdentity) ?? {}),
    ...omitUndefined({ context }),
  };
}

const resolved = new WeakMap<AccessFlags, ClusterEndpoint>();

/**
 * Returns the cluster that a command means, and the way into it; the same each time for the same flags.
 * @throws RingkeepError INVALID_ARGUMENT
 */
export function resolveCluster(flags: AccessFlags & { readonly reach?: ClusterEndpoint }): ClusterEndpoint {
  const endpoint = flags.reach ?? resolved.get(flags) ?? resolveEndpoint(flags, findTarget(flags));
  resolved.set(flags, endpoint);
  return endpoint;
}

/** Returns the flags for one address of their cluster, with the same credentials. */
export function pinToAddress<Flags extends AccessFlags>(
  flags: Flags,
  address: string,
): Flags & { reach: ClusterEndpoint } {
  const endpoint = resolveCluster(flags);
  return { ...flags, reach: { ...endpoint, url: `ringkeep${endpoint.access.tls ? 's' : ''}://${address}` } };
}
