/** Where an etcd is, as people write it: `etcd://a:2379,b:2379/prefix`, and `etcds://` for TLS. */
import { RingkeepError } from '../../common/errors.ts';
import { formatAddress, parseClusterUrl } from '../dial/index.ts';

/** The members of one etcd, and the part of its keys that is ours. */
export interface EtcdUrl {
  /** HOST:PORT. */
  readonly members: readonly string[];
  /** Begins with a slash, and ends without one. */
  readonly prefix: string;
  readonly isSecure: boolean;
}

const PREFIX_DEFAULT = '/ringkeep';
const ETCD_URL = /^etcd(s?):\/\/([^/]*)(\/.*)?$/i;

/** Whether a text is meant to name an etcd. */
export function isEtcdUrl(text: string): boolean {
  return ETCD_URL.test(text);
}

/** @throws RingkeepError INVALID_ARGUMENT, which never repeats a password */
export function parseEtcdUrl(text: string): EtcdUrl {
  const invalid = (reason: string) => new RingkeepError('INVALID_ARGUMENT', `the URL of etcd: ${reason}`);
  if (text.includes('@'))
    throw invalid('it must not contain a user; use --etcd-user and set RINGKEEP_ETCD_PASSWORD');
  const [, secure, members = '', path = ''] = ETCD_URL.exec(text) ?? [];
  if (members === '') throw invalid('write etcd://HOST:PORT[,HOST:PORT...][/PREFIX]');
  const prefix = path.replace(/\/+$/, '') || PREFIX_DEFAULT;
  if (!/^(\/[\w.-]+)+$/.test(prefix) || prefix.length > 200)
    throw invalid(`the prefix "${prefix}" may have 200 letters, digits, dots, dashes and slashes`);
  return { members: parseClusterUrl(members).map(formatAddress), prefix, isSecure: secure !== '' };
}

/** Writes a URL so that `parseEtcdUrl` reads it back. */
export function formatEtcdUrl({ members, prefix, isSecure }: EtcdUrl): string {
  return `etcd${isSecure ? 's' : ''}://${members.join(',')}${prefix === PREFIX_DEFAULT ? '' : prefix}`;
}
