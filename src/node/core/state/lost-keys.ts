/**
 * Keys of which a partition's only replica does not know what they hold, after damage (`ReplicaMeta.lost`; ../damage/salvage.ts finds
 * them). The store may lack them, or have an earlier value.
 * INVARIANT: until they are given up, none of them is called absent, and none is shown unless it was written since.
 * INVARIANT: a write that depends on one is refused before it is appended: decisions still depend on log and store alone.
 */
import { asBuffer } from '../../../common/bytes.ts';
import type { KeyPosition, LostRange } from '../../../common/damage.ts';
import { DiskError } from '../../../common/disk/disk.ts';
import { RingkeepError } from '../../../common/errors.ts';
import type { RowRange } from '../../store/index.ts';
import type { LostKeys, ReplicaMeta } from '../../wal/index.ts';
import { commandDependencies } from './apply.ts';
import type { Command } from './entry.ts';
import { rowKey, splitUserKey, versionOf } from './layout.ts';
import type { StoreRead } from './store-queue.ts';

/** Every key: `g` lies behind all hexadecimal digits. */
export const ALL_KEYS: LostKeys = ['', 'g'];
/** Where the keys begin that no client can name. */
const INTERNAL_KEYS_HEX = 'ff';

/** What the read of such a key ends with. */
export class LostKeyError extends DiskError {
  constructor() {
    super('EOTHER', 'the key was lost');
  }
}

/** Returns a user key as ranges have it. */
export function keyToHex(key: Uint8Array): string {
  return asBuffer(key).toString('hex');
}

/** Tells whether a user key lies in one of the ranges. */
export function isLost(lost: readonly LostKeys[], key: Uint8Array): boolean {
  const hex = keyToHex(key);
  return lost.some(([from, to]) => from <= hex && hex < to);
}

/** Tells whether a range of user keys has lost ones. */
export function hasLostKeys({ lost }: ReplicaMeta, range: RowRange): boolean {
  if (lost === undefined) return false;
  const [first, end] = [keyToHex(range.from), keyToHex(range.to)];
  return first < end && lost.some(([from, to]) => from < end && first < to);
}

/** Tells whether what a command does depends on a lost key. */
export function dependsOnLostKey(lost: readonly LostKeys[], command: Command): boolean {
  return commandDependencies(command).some(({ key }) => isLost(lost, key));
}

/** Returns the read of a value such that it ends with `LostKeyError` where the store's answer says nothing. */
export function guardLostKey({ lost, baseIndex }: ReplicaMeta, read: StoreRead): StoreRead {
  if (lost === undefined || !isLost(lost, rowKey(read.key))) return read;
  return {
    ...read,
    done: (error, bytes) => {
      const isNew = bytes !== undefined && versionOf(bytes) > baseIndex;
      read.done(error ?? (isNew ? null : new LostKeyError()), bytes);
    },
  };
}

/** Returns what clients are told. `voters: 1` says that asking again is of no use. */
export function lostKeyError(partition: number): RingkeepError {
  const text =
    `the only replica of partition ${partition} has lost keys that this request needs; ` +
    'run `ringkeep damage` to list them';
  return new RingkeepError('DAMAGED', text, 'not_applied', { partition, voters: 1, reached: 0 });
}

/** Returns what operators are told. */
export function describeLostRanges(partition: number, { lost = [] }: ReplicaMeta): LostRange[] {
  const toKeyBound = (hex: string): KeyPosition | null => {
    if (hex === '' || hex >= INTERNAL_KEYS_HEX) return null;
    const { keyspace, key } = splitUserKey(Buffer.from(hex, 'hex'));
    return { keyspace, key: asBuffer(key).toString('base64') };
  };
  return lost.map(([from, to]) => ({
    partition,
    from: toKeyBound(from),
    to: toKeyBound(to),
    internal: from >= INTERNAL_KEYS_HEX,
  }));
}
