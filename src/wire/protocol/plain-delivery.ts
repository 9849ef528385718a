/**
 * Passes plain requests and replies to a receiver whose method for them is optional (contract.ts). A receiver that lacks
 * the method gets them as objects.
 */
import type { ReplyStream, RequestSink, RequestStreamHandlers } from './contract.ts';
import { PlainReplies } from './plain-replies.ts';
import type { PlainRequests } from './plain-requests.ts';

/** Passes the requests behind the cursor to a sink. */
export function deliverPlainRequests(sink: RequestSink, requests: PlainRequests): void {
  if (sink.onPlainRequests === undefined) sink.onRequests(requests.toRequests());
  else sink.onPlainRequests(requests);
}

/** Passes the replies behind the cursor to a client's handlers. */
export function deliverPlainReplies(handlers: RequestStreamHandlers, replies: PlainReplies): void {
  if (handlers.onPlainReplies === undefined) handlers.onReplies(replies.toReplies());
  else handlers.onPlainReplies(replies);
}

const converter = new PlainReplies();

/** Sends the plain replies in `[start, end)` on any stream. */
export function replyPlainTo(stream: ReplyStream, bytes: Buffer, start: number, end: number): void {
  if (stream.replyPlain === undefined) stream.reply(converter.open(bytes, start, end).toReplies());
  else stream.replyPlain(bytes, start, end);
}
