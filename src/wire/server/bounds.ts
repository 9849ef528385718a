/**
 * The resource limits of a server, and the error for exceeding them. src/common/limits.ts explains each
 * number.
 */
import { RingkeepError } from '../../common/errors.ts';
import * as limits from '../../common/limits.ts';
import { PEER_SEND_BYTES_MAX, PUSH_SEND_BYTES_MAX } from '../protocol/index.ts';

/**
 * The server stops reading a stream's requests while more than this many bytes of replies are waiting for the
 * client to read them.
 */
const STREAM_REPLY_BYTES_MAX = 4 * 1024 * 1024;
/**
 * Requests wait while their connection exceeds its fair share of the server's capacity. The server stops
 * reading a stream once this many bytes of the stream's requests are waiting.
 */
const STREAM_WAITING_BYTES_MAX = 4 * 1024 * 1024;

/** The limits that apply unless a server's options override them. */
export const DEFAULT_LIMITS = {
  /** Maximum number of requests on one stream that have no final reply yet. */
  inFlightMax: limits.STREAM_IN_FLIGHT_MAX,
  /** Limit on one stream's unsent reply bytes, beyond which the server stops reading the stream. */
  replyBytesMax: STREAM_REPLY_BYTES_MAX,
  /**
   * Limit on the unsent reply bytes of all streams and unary calls, beyond which replies with values are
   * refused.
   */
  serverReplyBytesMax: limits.SERVER_REPLY_BYTES_MAX,
  /**
   * Limit on one stream's queued request bytes, beyond which the server stops reading the stream. The next
   * field, `serverWaitingBytesMax`, limits the total of all streams.
   */
  waitingBytesMax: STREAM_WAITING_BYTES_MAX,
  serverWaitingBytesMax: limits.SERVER_WAITING_BYTES_MAX,
  /**
   * Limit on the unsent bytes of replication messages for one peer node, beyond which further messages are
   * refused. The next field, `pushBytesMax`, is the same limit for the stream to a topology watcher, and for
   * the controller's stream to a node.
   */
  peerBytesMax: PEER_SEND_BYTES_MAX,
  pushBytesMax: PUSH_SEND_BYTES_MAX,
  streamsMax: limits.SERVER_STREAMS_MAX,
  /** The number of connections beyond which a new one closes an unused one (connection-table.ts). */
  connectionsMax: limits.SERVER_STREAMS_MAX + limits.RESERVED_CONNECTIONS,
  unaryMax: limits.UNARY_IN_FLIGHT_MAX,
  helloTimeoutMs: limits.HELLO_TIMEOUT_MS,
};

/** The resource limits of a server's streams and calls. */
export type StreamLimits = { readonly [Name in keyof typeof DEFAULT_LIMITS]: number };

/** Returns the OVERLOADED error for a request that exceeds a limit. */
export function overloaded(reason: string): RingkeepError {
  return new RingkeepError('OVERLOADED', reason, 'not_applied', {
    retryAfterMs: limits.OVERLOADED_RETRY_AFTER_MS,
  });
}
