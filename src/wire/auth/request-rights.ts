/**
 * Which rights a request of the data path needs.
 * INVARIANT: every operation that a request carries is looked at, not only the one that it names; one that is not known here is refused.
 */
import type { Right, Rights } from '../../common/access/index.ts';
import type { BatchItem, Request } from '../protocol/index.ts';

type Operation = Request['operation'];

/** In words, for the manual. */
export const REQUESTS: Readonly<Record<Operation, string>> = {
  get: 'read',
  gets: 'read, of each key',
  scan: 'read, of the whole range by one grant',
  watch: 'watch, of the whole range by one grant',
  put: 'write; with a condition, read too',
  delete: 'write; with a condition, read too',
  increment: 'write and read',
  touch: 'write and read',
  batch: 'as each of its items; a check needs read',
  salt: 'administer, of the key',
};

type Write = Partial<
  Pick<Request, 'put' | 'delete' | 'increment' | 'touch' | 'condition'> & Pick<BatchItem, 'check'>
>;

/** What depends on the value that is there, or tells it, reads it. An `unread` increment does too: it may overflow. */
function needsRead({ condition, increment, touch, check }: Write): boolean {
  const isConditional = Boolean(condition) && condition!.kind !== 'CONDITION_NONE';
  return isConditional || Boolean(touch ?? check ?? increment);
}

function missingWriteRight(rights: Rights, keyspace: string, key: Uint8Array, write: Write): Right | null {
  if (
    (write.put ?? write.delete ?? write.increment ?? write.touch) &&
    !rights.roleForKey('write', keyspace, key)
  )
    return 'write';
  return needsRead(write) && !rights.roleForKey('read', keyspace, key) ? 'read' : null;
}

function missingRangeRight(rights: Rights, { keyspace, scan, watch }: Request): Right | null {
  const covered = (right: Right, range: NonNullable<typeof scan | typeof watch>) =>
    range.allKeyspaces
      ? rights.roleForRange(right, null)
      : rights.roleForRange(right, keyspace, range.from, range.to);
  if (watch && !covered('watch', watch)) return 'watch';
  if (!scan) return null;
  // That reads nothing, and names no range.
  const closesView = scan.viewUse === 'VIEW_CLOSE' && Boolean(scan.view);
  return (closesView ? rights.roleForAnyKey('read', keyspace) : covered('read', scan)) ? null : 'read';
}

/** Returns a right that a request needs and the caller has not; null: it is allowed. */
export function missingRight(rights: Rights, request: Request): Right | null {
  const { operation, keyspace, key, gets, batch } = request;
  if (!Object.hasOwn(REQUESTS, operation)) return 'administer';
  if ((request.get ?? gets) && !rights.roleForKey('read', keyspace, key)) return 'read';
  if (gets) for (const each of gets.keys) if (!rights.roleForKey('read', keyspace, each)) return 'read';
  if (request.salt && !rights.roleForKey('administer', keyspace, key)) return 'administer';
  if (batch) {
    for (const item of batch.items) {
      const missing = missingWriteRight(rights, keyspace, item.key, item);
      if (missing !== null) return missing;
    }
    if (!rights.roleForKey('write', keyspace, key) && !rights.roleForKey('read', keyspace, key))
      return 'write';
  }
  if (request.scan ?? request.watch) {
    const missing = missingRangeRight(rights, request);
    if (missing !== null) return missing;
  }
  return missingWriteRight(rights, keyspace, key, request);
}
