/** Defines the intervals of keepalives and of reconnection attempts. */

/**
 * Interval and timeout of keepalives: HTTP/2 pings, or their equivalent on the frame transport. The timeout
 * is two intervals, because one late reply may be an event-loop stall, whereas two indicate a dead process.
 */
export const KEEPALIVE_MS = 500;
export const KEEPALIVE_TIMEOUT_MS = 1_000;
/**
 * Interval of keepalives from servers to clients. It is long because its only purpose is to free the streams
 * of clients that have vanished.
 */
export const SERVER_KEEPALIVE_MS = 5_000;
/**
 * Interval of keepalives from a client that has awaited no reply for IDLE_AFTER_MS. Answering the keepalives of thousands
 * of idle clients at the normal interval would take most of a server's core. IDLE_AFTER_MS exceeds the normal timeout, so a
 * client that has made a request finds out whether its servers are alive before it becomes idle again.
 */
export const IDLE_KEEPALIVE_MS = 4_000;
export const IDLE_AFTER_MS = 2_000;
/** Initial and maximum delay between reconnection attempts, before jitter. */
export const RECONNECT_MS_MIN = 100;
export const RECONNECT_MS_MAX = 1_000;
