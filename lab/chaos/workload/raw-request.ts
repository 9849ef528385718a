/**
 * Builds wire requests without the SDK, for test clients that talk to a single node or ignore flow control.
 */
import type { Request } from '#src/wire/protocol/index.ts';

const NO_BYTES = new Uint8Array(0);

/**
 * Returns a request with the given fields. By default it is a get with no client id, no condition, and
 * acknowledgement level `quorum`.
 */
export function rawRequest(
  part: Partial<Request> & Pick<Request, 'id' | 'timeLeftMs' | 'keyspace'>,
): Request {
  return {
    key: NO_BYTES,
    clientId: NO_BYTES,
    sequence: 0,
    lowWater: 0,
    sessionTime: 0,
    attempt: 1,
    ack: 'ACK_QUORUM',
    traceParent: '',
    condition: null,
    operation: 'get',
    idempotencyKey: NO_BYTES,
    sharedReads: 0,
    ...part,
  };
}
