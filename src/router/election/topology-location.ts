/**
 * Parses the topology location given by `--topology`, and manages the file `TOPOLOGY-AT`, which records the
 * location after a migration.
 * INVARIANT: the file takes precedence over the option until the option's value changes, so a router
 * restarted with its old arguments uses the topology's current location.
 */

import { RingkeepError } from '../../common/errors.ts';
import { makeDataDirectory, NodeDisk } from '../../disk/node-disk.ts';
import { formatAddress, parseClusterUrl } from '../../wire/dial/index.ts';
import { type EtcdUrl, formatEtcdUrl, isEtcdUrl, parseEtcdUrl } from '../../wire/etcd/index.ts';

/**
 * Where a router gets the topology: from its own embedded store, from etcd, or from another router. That
 * other router either has the embedded store or itself gets the topology from the router that has it.
 */
export type TopologyLocation =
  | { readonly kind: 'embedded' }
  | { readonly kind: 'etcd'; readonly url: EtcdUrl }
  | { readonly kind: 'router'; readonly addresses: readonly string[] };

/** The location of the embedded store, which is in the router's own data directory. */
export const EMBEDDED: TopologyLocation = { kind: 'embedded' };
const LOCATION_FILE = 'TOPOLOGY-AT';

/**
 * Parses a `--topology` value.
 * @throws RingkeepError INVALID_ARGUMENT
 */
export function parseLocation(text: string): TopologyLocation {
  if (text.toLowerCase() === 'embedded') return EMBEDDED;
  if (isEtcdUrl(text)) return { kind: 'etcd', url: parseEtcdUrl(text) };
  if (/^ringkeeps?:\/\//.test(text))
    return { kind: 'router', addresses: parseClusterUrl(text).map(formatAddress) };
  const forms = 'embedded, etcd://HOST:PORT[,HOST:PORT...], or ringkeep://HOST:PORT for another router';
  throw new RingkeepError('INVALID_ARGUMENT', `the topology location must be ${forms}`);
}

/** Formats a topology location as text that `parseLocation` accepts. */
export function formatLocation(location: TopologyLocation): string {
  if (location.kind === 'etcd') return formatEtcdUrl(location.url);
  return location.kind === 'router' ? `ringkeep://${location.addresses.join(',')}` : 'embedded';
}

/** The contents of the `TOPOLOGY-AT` file. */
export interface LocationFile {
  readonly at: TopologyLocation;
  /**
   * The id of the topology store that this router's last migration created. When the router finds a migration
   * marker in etcd, it compares the ids to recognize its own migration.
   */
  readonly storeId: string;
  /** The value of `--topology` when the file was written. Empty if the option was not given. */
  readonly option: string;
}

/**
 * Reads the `TOPOLOGY-AT` file in a directory. Returns null if it does not exist.
 * @throws RingkeepError DAMAGED
 */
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

/**
 * Writes the `TOPOLOGY-AT` file, which is durable when the function returns.
 * @throws DiskError
 */
export function writeLocationFile(directory: string, { at, ...rest }: LocationFile): void {
  const text = `${JSON.stringify({ at: formatLocation(at), ...rest })}\n`;
  makeDataDirectory(directory);
  new NodeDisk(directory).replaceSync(LOCATION_FILE, Buffer.from(text));
}

/**
 * Returns the topology location to use at startup, given the `--topology` option and the `TOPOLOGY-AT` file
 * that a migration writes. If the file points to the embedded store, the router keeps using that store
 * regardless of the option.
 */
export function initialLocation(
  option: TopologyLocation | undefined,
  locationFile: LocationFile | null,
): TopologyLocation {
  if (locationFile === null) return option ?? EMBEDDED;
  const isChanged =
    option !== undefined && option.kind !== 'embedded' && formatLocation(option) !== locationFile.option;
  return isChanged && locationFile.at.kind !== 'embedded' ? option : locationFile.at;
}
