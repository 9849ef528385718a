/** What a server takes at most, and how it refuses more. src/common/limits.ts has the reason of each number. */
import { RingkeepError } from '../../common/errors.ts';
import * as limits from '../../common/limits.ts';

/** The bounds of a server that is given no others. */
export const DEFAULT_LIMITS = {
  /** Requests of one stream without an end mark. */
  inFlightMax: limits.STREAM_IN_FLIGHT_MAX,
  /** Unsent reply bytes of one stream before it is not read any more. */
  replyBytesMax: limits.STREAM_REPLY_BYTES_MAX,
  /** Unsent reply bytes of all streams and unary calls before values are refused. */
  serverReplyBytesMax: limits.SERVER_REPLY_BYTES_MAX,
  /** Request bytes of one stream that wait for its share before it is not read any more; and of all of them. */
  waitingBytesMax: limits.STREAM_WAITING_BYTES_MAX,
  serverWaitingBytesMax: limits.SERVER_WAITING_BYTES_MAX,
  /** Unsent bytes of a subscriber, and of a watcher or node, before a push is refused. */
  peerBytesMax: limits.PEER_SEND_BYTES_MAX,
  pushBytesMax: limits.PUSH_SEND_BYTES_MAX,
  streamsMax: limits.SERVER_STREAMS_MAX,
  unaryMax: limits.UNARY_IN_FLIGHT_MAX,
  helloTimeoutMs: limits.HELLO_TIMEOUT_MS,
};

/** What a server's streams and calls may use. */
export type StreamLimits = { readonly [Name in keyof typeof DEFAULT_LIMITS]: number };

/** The refusal of a bound. */
export function overloaded(reason: string): RingkeepError {
  return new RingkeepError('OVERLOADED', reason, 'not_applied', {
    retryAfterMs: limits.OVERLOADED_RETRY_AFTER_MS,
  });
}
