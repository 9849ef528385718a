/**
 * Where a router has the topology from, as `--topology` says it, and the file `TOPOLOGY-AT`, which says where a move has put it since.
 * INVARIANT: the file counts for more than the option until that is changed: a router that is started as before
 * goes on where the topology is.
 */
import { makeDataDirectory, NodeDisk } from '../../common/disk/node-disk.ts';
import { RingkeepError } from '../../common/errors.ts';
import { formatAddress, parseClusterUrl } from '../../wire/dial/index.ts';
import { type EtcdUrl, formatEtcdUrl, isEtcdUrl, parseEtcdUrl } from '../../wire/etcd/index.ts';

/** `router`: from the router that has the embedded store, or from any that follows it. */
export type TopologyLocation =
  | { readonly kind: 'embedded' }
  | { readonly kind: 'etcd'; readonly url: EtcdUrl }
  | { readonly kind: 'router'; readonly addresses: readonly string[] };

/** The store in the router's own directory. */
export const EMBEDDED: TopologyLocation = { kind: 'embedded' };
const LOCATION_FILE = 'TOPOLOGY-AT';

/** @throws RingkeepError INVALID_ARGUMENT */
export function parseLocation(text: string): TopologyLocation {
  if (text.toLowerCase() === 'embedded') return EMBEDDED;
  if (isEtcdUrl(text)) return { kind: 'etcd', url: parseEtcdUrl(text) };
  if (/^ringkeeps?:\/\//.test(text))
    return { kind: 'router', addresses: parseClusterUrl(text).map(formatAddress) };
  const forms = 'embedded, etcd://HOST:PORT[,HOST:PORT...], or ringkeep://HOST:PORT for another router';
  throw new RingkeepError('INVALID_ARGUMENT', `the topology location must be ${forms}`);
}

/** Writes a place so that `parsePlace` reads it back. */
export function formatLocation(location: TopologyLocation): string {
  if (location.kind === 'etcd') return formatEtcdUrl(location.url);
  return location.kind === 'router' ? `ringkeep://${location.addresses.join(',')}` : 'embedded';
}

/** What the file says. */
export interface LocationFile {
  readonly at: TopologyLocation;
  /** The store that the last move has made: by it this router knows that move in etcd's head for its own. */
  readonly storeId: string;
  /** What `--topology` said when it was written; empty: nothing. */
  readonly option: string;
}

/** Returns what the file in a directory says; null: there is none. @throws RingkeepError DAMAGED */
export function readLocationFile(directory: string): LocationFile | null {
  const disk = new NodeDisk(directory);
  if (!disk.existsSync(LOCATION_FILE)) return null;
  try {
    const { at, storeId, option } = JSON.parse(new TextDecoder().decode(disk.readSync(LOCATION_FILE)));
    return { at: parseLocation(at), storeId: String(storeId), option: String(option) };
  } catch (cause) {
    const text = `${LOCATION_FILE} in ${directory} cannot be read: delete it and specify --topology`;
    throw new RingkeepError('DAMAGED', text, 'not_applied', { cause });
  }
}

/** Durable when it returns. @throws DiskError */
export function writeLocationFile(directory: string, { at, ...rest }: LocationFile): void {
  const text = `${JSON.stringify({ at: formatLocation(at), ...rest })}\n`;
  makeDataDirectory(directory);
  new NodeDisk(directory).replaceSync(LOCATION_FILE, Buffer.from(text));
}

/** Returns where a router begins. One that holds the topology itself stays with it, whatever it is told. */
export function initialLocation(
  option: TopologyLocation | undefined,
  locationFile: LocationFile | null,
): TopologyLocation {
  if (locationFile === null) return option ?? EMBEDDED;
  const isChanged =
    option !== undefined && option.kind !== 'embedded' && formatLocation(option) !== locationFile.option;
  return isChanged && locationFile.at.kind !== 'embedded' ? option : locationFile.at;
}
