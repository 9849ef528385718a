/**
 * Receives the body of a request, within the operation's limit and the gateway's budget.
 * INVARIANT: memory is reserved only for bytes that have arrived, so announcing a large body takes nothing from others.
 */
import type { IncomingMessage } from 'node:http';
import { GATEWAY_JSON_BYTES_MAX } from '../../common/limits.ts';
import type { RequestCall } from './call.ts';
import type { Operation } from './operation.ts';
import { invalid, Problem } from './problems.ts';

/** Returns whether a request has a body, which may still turn out to be empty. */
export function hasBody({ headers }: IncomingMessage): boolean {
  return headers['transfer-encoding'] !== undefined || (headers['content-length'] ?? '0') !== '0';
}

function limitOf({ body }: Operation, call: RequestCall): number {
  if (body === undefined) return 0;
  return 'json' in body
    ? (body.bytesMax ?? GATEWAY_JSON_BYTES_MAX)
    : call.caller.db.context.cluster.valueBytesMax;
}

function tooLarge({ body }: Operation, bytesMax: number): Problem {
  if (body === undefined) return invalid('this operation takes no body');
  return new Problem(
    413,
    'json' in body ? 'MESSAGE_TOO_LARGE' : 'VALUE_TOO_LARGE',
    `the body may have at most ${bytesMax} bytes`,
  );
}

/** Resolves with the body. Rejects with a Problem or RingkeepError as soon as it is known not to fit. */
export async function receiveBody(operation: Operation, call: RequestCall): Promise<Buffer> {
  const { raw, headers } = call.request;
  const bytesMax = limitOf(operation, call);
  if (Number(headers['content-length']) > bytesMax) throw tooLarge(operation, bytesMax);
  if ((headers['content-encoding'] ?? 'identity') !== 'identity')
    throw new Problem(415, 'INVALID_ARGUMENT', 'Content-Encoding is not supported: send the body as it is');
  // The chunks are copied at once, because each of many tiny ones would keep a whole read buffer alive.
  let [body, length] = [Buffer.alloc(0), 0];
  const append = (chunk: Buffer): void => {
    const needed = length + chunk.length;
    if (needed > bytesMax) throw tooLarge(operation, bytesMax);
    if (needed > body.length) {
      const capacity = Math.min(Number(headers['content-length'] ?? bytesMax), 2 * needed);
      call.reserve(capacity);
      // The request may wait, so its body is not from Node's pool.
      const larger = Buffer.allocUnsafeSlow(capacity);
      body.copy(larger, 0, 0, length);
      body = larger;
    }
    length += chunk.copy(body, length);
  };
  return new Promise((resolve, reject) => {
    const onData = (chunk: Buffer): void => {
      try {
        append(chunk);
      } catch (error) {
        // The stream keeps flowing, so the rest of the body is discarded.
        raw.off('data', onData);
        body = Buffer.alloc(0);
        reject(error);
      }
    };
    raw.on('data', onData).on('end', () => resolve(body.subarray(0, length)));
    call.whenDone(() => reject(invalid('the connection closed before the body had arrived')));
  });
}
