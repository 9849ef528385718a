/**
 * Derives how many clients and connections a node or router accepts from its memory and its file descriptors
 * (docs/reference/limits.md, "Clients").
 * INVARIANT: connections leave a quarter of the descriptors to files and to outgoing connections.
 */
import { RingkeepError } from '../../common/errors.ts';
import { RESERVED_CONNECTIONS, SERVER_STREAMS_MAX } from '../../common/limits.ts';
import type { StreamLimits } from './bounds.ts';

/** The descriptors and memory that a process may use. */
export interface Resources {
  /** The limit on open files. Null if it is unknown. */
  readonly openFilesMax: number | null;
  /** The memory of the machine or container, or the process's own budget if that is less. */
  readonly memoryBytes: number;
}

/** The memory within which a server stays (guarantee G9). SERVER_STREAMS_MAX clients without TLS take up to half of it. */
const SERVER_MEMORY_BYTES = 1024 ** 3;
/** A TLS client needs about 120 KiB, mostly for OpenSSL. SERVER_STREAMS_MAX such clients take up to half of this memory. */
const SECURE_SERVER_MEMORY_BYTES = 3 * SERVER_MEMORY_BYTES;
/** A server accepts this many clients with any amount of memory. */
const CLIENTS_BY_MEMORY_MIN = 1_024;
const CONNECTIONS_SHARE = 3 / 4;

/** Returns the number of clients that the descriptors allow. With few of them, the reserve is a quarter of the connections. */
function clientsAllowedBy(connections: number): number {
  return Math.max(connections - RESERVED_CONNECTIONS, Math.floor((connections * 3) / 4), 1);
}

/**
 * Returns a server's limits on the streams of clients and on connections. `clientsMax` is the operator's choice, if any, and
 * `isSecure` says whether the server accepts TLS. More memory than that of guarantee G9 does not raise the default.
 * @throws RingkeepError INVALID_ARGUMENT if it is not a positive whole number, or needs more descriptors than there are
 */
export function capacityOf(
  { openFilesMax, memoryBytes }: Resources,
  clientsMax?: number,
  isSecure = false,
): Pick<StreamLimits, 'streamsMax' | 'connectionsMax'> {
  const connections = Math.floor((openFilesMax ?? Number.POSITIVE_INFINITY) * CONNECTIONS_SHARE);
  const byDescriptors = clientsAllowedBy(connections);
  const neededBytes = isSecure ? SECURE_SERVER_MEMORY_BYTES : SERVER_MEMORY_BYTES;
  const byMemory = Math.ceil(SERVER_STREAMS_MAX * (Math.min(memoryBytes, SERVER_MEMORY_BYTES) / neededBytes));
  const streamsMax = clientsMax ?? Math.min(Math.max(byMemory, CLIENTS_BY_MEMORY_MIN), byDescriptors);
  if (!Number.isInteger(streamsMax) || streamsMax < 1)
    throw new RingkeepError(
      'INVALID_ARGUMENT',
      `--clients-max must be a whole number above 0, not ${streamsMax}`,
    );
  if (streamsMax > byDescriptors) {
    const needed = Math.ceil((streamsMax + RESERVED_CONNECTIONS) / CONNECTIONS_SHARE);
    throw new RingkeepError(
      'INVALID_ARGUMENT',
      `--clients-max is ${streamsMax}, but the limit of ${openFilesMax} open files allows ${byDescriptors} clients; ` +
        `raise that limit to ${needed} with LimitNOFILE or \`ulimit -n\``,
    );
  }
  return { streamsMax, connectionsMax: Math.min(connections, streamsMax + RESERVED_CONNECTIONS) };
}
