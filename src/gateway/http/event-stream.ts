/** Sends a response of server-sent events. */
import { once } from 'node:events';
import type { OutgoingHttpHeaders, ServerResponse } from 'node:http';
import { GATEWAY_TRANSFER_TIMEOUT_MS } from '../../common/limits.ts';
import type { Schema } from '../schemas/index.ts';
import type { Call, ResponseSpec } from './operation.ts';
import { problemOf } from './problems.ts';

/** How long a browser waits before it reconnects. */
const RECONNECT_MS = 1_000;

/** Describes a stream whose unnamed events hold JSON of the given schema. */
export function eventStreamOf(contentSchema: Schema): ResponseSpec {
  return {
    description: 'The stream of events.',
    content: {
      'text/event-stream': { type: 'string', contentMediaType: 'text/event-stream', contentSchema },
    },
  };
}

/** Waits until the client has read what was sent. A client that stops reading is disconnected. */
export async function drain(response: ServerResponse, signal: AbortSignal): Promise<void> {
  const timer = setTimeout(() => response.destroy(), GATEWAY_TRANSFER_TIMEOUT_MS);
  await once(response, 'drain', { signal }).catch(() => {});
  clearTimeout(timer);
}

/**
 * Starts the response of the operation with the id `operation`, lets `send` write its events, and ends it. From
 * here on, a failure can only be reported as the last event, which is named `problem`.
 */
export async function streamEvents(
  { reply, context }: Call,
  operation: string,
  send: (response: ServerResponse) => Promise<void>,
): Promise<void> {
  const response = reply.hijack().raw;
  // The last header keeps nginx from buffering the stream.
  reply.headers({
    'content-type': 'text/event-stream; charset=utf-8',
    connection: 'close',
    'x-accel-buffering': 'no',
  });
  response.writeHead(200, reply.getHeaders() as OutgoingHttpHeaders);
  try {
    response.write(`retry: ${RECONNECT_MS}\n`);
    await send(response);
  } catch (error) {
    const problem = problemOf(error);
    if (problem === null) context.log.error('request_failed', { operation, error: error as Error });
    else response.write(`event: problem\ndata: ${JSON.stringify(problem)}\n\n`);
  }
  response.end();
}
