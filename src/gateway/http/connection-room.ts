/** Derives the limit on connections from that on open files, and keeps some of them for requests that do not wait. */
import { RingkeepError } from '../../common/errors.ts';
import { GATEWAY_CONNECTIONS_MAX } from '../../common/limits.ts';

/** The files that are kept for connections to the cluster, but at most a quarter of all. */
const RESERVED_FILES = 2_048;
/** The share of the connections from which on no further stream or wait begins. */
const WAITING_SHARE = 7 / 8;
const RETRY_AFTER_MS = 1_000;

/** Returns how many connections a gateway accepts. `openFilesMax` is null if it is unknown or unlimited. */
export function connectionsMaxFor(openFilesMax: number | null): number {
  if (openFilesMax === null) return GATEWAY_CONNECTIONS_MAX;
  return Math.min(
    GATEWAY_CONNECTIONS_MAX,
    openFilesMax - Math.min(RESERVED_FILES, Math.ceil(openFilesMax / 4)),
  );
}

/**
 * Checks that a request may keep its connection for long, while `open` connections exist.
 * @throws RingkeepError OVERLOADED
 */
export function checkRoomToWait(open: number, connectionsMax: number): void {
  if (open <= connectionsMax * WAITING_SHARE) return;
  const remedy = connectionsMax < GATEWAY_CONNECTIONS_MAX ? 'raise its limit on open files' : 'add a gateway';
  const text = `the gateway has ${open} of at most ${connectionsMax} connections, and keeps the rest for short requests; ${remedy}`;
  throw new RingkeepError('OVERLOADED', text, 'not_applied', { retryAfterMs: RETRY_AFTER_MS });
}
