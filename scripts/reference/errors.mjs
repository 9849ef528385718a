/** Generates docs/reference/errors.md from the error codes, the retry policy, and the statuses of HTTP and gRPC. */
import { status as Status } from '@grpc/grpc-js';
import { retryClass } from '../../src/client/engine/retry-policy.ts';
import { ERROR_CODES, RingkeepError } from '../../src/common/errors.ts';
import { problemOf } from '../../src/gateway/http/problems.ts';
import { STATUSES } from '../../src/wire/server/unary.ts';
import { memberDocstrings } from './docstrings.mjs';
import { blocks, code, prose } from './markdown.mjs';

/** Returns the HTTP status with which the gateway reports an error code. */
export const httpStatusOf = (name) => problemOf(new RingkeepError(name, '')).status;

/** Returns the regions of the page. */
export function generate() {
  const notes = memberDocstrings('src/common/errors.ts', 'ERROR_CODES');
  const describe = (name) => {
    const retried = retryClass(name) === 'never' && name !== 'PARTITION_SPLIT' ? 'Not retried' : 'Retried';
    return blocks(
      `### ${name}`,
      prose(`${ERROR_CODES[name]} ${notes.get(name)}`.trim()),
      `${retried}. HTTP ${httpStatusOf(name)}, gRPC ${code(Status[STATUSES[name]])}.`,
    );
  };
  return { codes: blocks(Object.keys(ERROR_CODES).sort().map(describe)) };
}
