/**
 * The released tests that are expected to fail. `npm run test:released` prints an entry for each unlisted failure. Fix the
 * product instead of adding it, unless one of these kinds applies:
 *
 * - corrected wrong result: the test expects a result that was a bug.
 * - refusal lifted: the test expects an error for a call that is now accepted, perhaps with a warning.
 * - true conflict: two releases disagree, and the later one's behaviour is the default.
 * - uses internals: the test depends on something that no program can rely on.
 */
import type { Exception } from './verdict.ts';

export const EXCEPTIONS: readonly Exception[] = [
  {
    commits: ['4ca8b4d2'],
    file: 'src/client/api/admin.timers.test.ts',
    kind: 'uses internals',
    reason: 'They construct the internal class ClientAdmin.',
    tests: {
      'believes the first router that answers': 'admitsCall',
      'adds up what nodes say where there is no router among the endpoints': 'admitsCall',
      'rejects where nobody answers, and what is no limit': 'admitsCall',
    },
  },
  {
    commits: ['4ca8b4d2'],
    file: 'src/client/api/client.test.ts',
    kind: 'uses internals',
    reason: "It inspects the transport's request objects, which now always hold the client's id.",
    tests: {
      'client > leaves the level to the cluster if nobody says one, and learns which writes wait for every voter':
        "[ 'ACK_DEFAULT', 16 ]",
    },
  },
  {
    commits: ['4ca8b4d2'],
    file: 'src/client/api/client.test.ts',
    kind: 'uses internals',
    reason: "The scripted server used to hand back the caller's Uint8Array. Real servers give a Buffer.",
    tests: { "client > takes the cluster's limit of values once it is known": 'expected Buffer[' },
  },
  {
    commits: ['4ca8b4d2'],
    file: 'src/client/engine/direct.timers.test.ts',
    kind: 'uses internals',
    reason: 'A direct client now falls back on the router, and this scripted router never answers.',
    tests: {
      'direct mode > does not take another node at a reused address for the leader':
        "expected 'DEADLINE_EXCEEDED unknown' to match",
    },
  },
  {
    commits: ['4ca8b4d2'],
    file: 'src/client/calls/batch.test.ts',
    kind: 'refusal lifted',
    reason: 'Idempotency keys can have 1,024 bytes.',
    tests: {
      'an idempotency key > is refused if it is empty, too long or no text, with reads, and where many writes would share it':
        'it should have been rejected',
    },
  },
  {
    commits: ['4ca8b4d2'],
    file: 'src/client/api/conditions.timers.test.ts',
    kind: 'true conflict',
    reason:
      'A function that always conflicts with its own write still fails, but since 0.3.0 with INVALID_ARGUMENT.',
    tests: { 'update > ends when the others are always faster, with nothing written': 'INVALID_ARGUMENT' },
  },
  {
    commits: ['4ca8b4d2'],
    file: 'test/cluster/transactions.test.ts',
    kind: 'true conflict',
    reason:
      'A function that always conflicts with its own write still fails, but since 0.3.0 with INVALID_ARGUMENT.',
    tests: {
      'a transaction > ends with CONFLICT, which names the key, when its time is up': 'INVALID_ARGUMENT',
    },
  },
  {
    commits: ['4ca8b4d2'],
    file: 'test/cluster/queues.test.ts',
    kind: 'true conflict',
    reason: '0.3.0 refuses a transaction that writes after a read which it has not awaited.',
    tests: {
      'a message > is sent with the writes of a branch that the transaction has not awaited':
        'its call of get was pending',
    },
  },
  {
    commits: ['4ca8b4d2'],
    file: 'test/cluster/queues.test.ts',
    kind: 'true conflict',
    reason: 'It compares all fields of a dead letter, and 0.3.0 has added `details`.',
    tests: {
      'a worker > retries with growing pauses, and then keeps a dead letter that can be retried or deleted':
        '"details"',
    },
  },
  {
    commits: ['4ca8b4d2'],
    file: 'test/cluster/queues.test.ts',
    kind: 'corrected wrong result',
    reason: '`db.close()` gives a running message back. It used to stay claimed, and to lose an attempt.',
    tests: {
      'a worker > stops with an error at a row of a later format, and quietly when its client closes':
        'expected { ready: 1,',
    },
  },
  {
    commits: ['4ca8b4d2'],
    file: 'test/gateway/keys.test.ts',
    kind: 'true conflict',
    reason:
      'A weak ETag in If-Match can never match. Since 0.3.0 it gets 400 instead of 412, so that retries end.',
    tests: {
      'conditions > writes only if the version matches, and reports the current one otherwise':
        'expected 400 to be 412',
    },
  },
  {
    commits: ['4ca8b4d2'],
    file: 'test/gateway/queues.test.ts',
    kind: 'uses internals',
    reason: "It expects the opaque cursor to be a message's id. Cursors now have a checksum.",
    tests: {
      'lists and dead letters > ends a page of dead letters at its limit or its size, and retries and deletes them':
        "expected '.rk1.",
    },
  },
  {
    commits: ['4ca8b4d2'],
    file: 'test/gateway/ranges.test.ts',
    kind: 'uses internals',
    reason: 'It forges cursors outside the range, which no gateway has issued. They now get 400.',
    tests: {
      'a scan > stays within its range whatever the cursor is':
        'expected [ undefined, undefined, undefined ]',
    },
  },
  {
    commits: ['4ca8b4d2'],
    file: 'test/cluster/collections-format.test.ts',
    kind: 'uses internals',
    reason: 'It forges a catalog of format 2 as an unknown one, and 0.3.0 has defined that format.',
    tests: { 'refuses a catalog of a newer format': 'INVALID_ARGUMENT' },
  },
  {
    commits: ['52e083ce'],
    file: 'src/client/transactions/run.timers.test.ts',
    kind: 'corrected wrong result',
    reason:
      'A lock on an unread key repeats only the commit. Repeating the function jammed slow transactions.',
    tests: {
      "ends with 'CONFLICT' if repeats take 10 of 2,000 ms": 'expected 1 to be greater than 1',
      "ends with 'CONFLICT' if repeats take 900 of 2,000 ms": 'expected 1 to be greater than 1',
      "ends with 'DEADLINE_EXCEEDED' if repeats take 3000 of 2,000 ms": 'RingkeepError: CONFLICT',
    },
  },
];
