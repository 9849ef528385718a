/**
 * Writes the offsets with which a consumer group starts, when it is created or reset. Splits may happen meanwhile.
 * INVARIANT: once the row `created` exists, every key of the group has had an offset, so a missing one is a gap.
 */

import { firstModulusOf, sliceOf } from '../../common/cluster/partition-map.ts';
import { type KeyspaceContext, mapBounded } from '../context/index.ts';
import { withFormat } from '../messages/index.ts';
import { asPartlyApplied } from '../queues/index.ts';
import { baseSlicesIn, unlessSplit } from '../ranges/index.ts';
import { WatchFeed } from '../watches/index.ts';
import {
  CREATED_KEY,
  DEFINITION_KEY,
  type Definition,
  INITIAL_SCAN_POSITION,
  type Offset,
  packOffset,
  partitionKeys,
  readOffset,
  readRow,
  requireDefinition,
  writeRows,
} from './group-rows.ts';
import { childrenOf, readModulus } from './lineage.ts';
import type { ConsumerSettings } from './options.ts';

/** Resolves with the offset of a partition's next change, or with that of its existing entries. */
async function firstOffset(definition: Definition, partition: number, snapshot: boolean): Promise<Offset> {
  const { source: context, range, origin } = definition;
  const slice = sliceOf(partition, context.cluster);
  const offset = { origin, position: INITIAL_SCAN_POSITION, attempts: null, gaps: 0, modulus: slice.modulus };
  if (snapshot) return offset;
  const options = { context, range, keysOnly: true, signal: new AbortController().signal };
  const feed = await unlessSplit(WatchFeed.fromNow(slice, options));
  return feed === null
    ? firstOffset(definition, partition, snapshot)
    : { ...offset, position: feed.position };
}

/** Creates a consumer's group unless it exists. Several processes may do that at once, or after a crash. */
export async function createGroup(settings: ConsumerSettings): Promise<Definition> {
  const { context, source, range, snapshot } = settings;
  if ((await readRow(context, DEFINITION_KEY)).version === 0)
    await writeRows(context, (rows) => rows.put(DEFINITION_KEY, withFormat(source.name, range.prefix), 0));
  const definition = await requireDefinition(settings);
  if ((await readRow(context, CREATED_KEY)).version !== 0) return definition;
  const create = async (partition: number): Promise<void> => {
    const own = await firstOffset(definition, partition, snapshot);
    const key = partitionKeys(context, partition).offset;
    const { conditionFailed } = await writeRows(context, (rows) =>
      rows.put(key, packOffset(context, own), 0),
    );
    // Another process may have stored an offset from before a split, which also covers the child.
    const { origin, modulus } = conditionFailed ? (await readOffset(context, partition)).offset : own;
    if (origin !== definition.origin) return;
    if (modulus > own.modulus) await readModulus(context, partition);
    await mapBounded(childrenOf(range, { partition, modulus }, context.cluster), create);
  };
  await mapBounded(baseSlicesIn(range, context.cluster), ({ partition }) => create(partition));
  await writeRows(context, (rows) => rows.put(CREATED_KEY, true));
  return definition;
}

/** Moves all offsets of a group to the end of the logs, or to the existing entries, and fences their owners. */
export async function resetOffsets(
  context: KeyspaceContext,
  definition: Definition,
  snapshot: boolean,
): Promise<void> {
  const { range, origin } = definition;
  const writes: Promise<unknown>[] = [];
  let hasFailed = false;
  const reset = async (partition: number): Promise<void> => {
    const keys = partitionKeys(context, partition);
    const offset = await firstOffset(definition, partition, snapshot);
    // Children come first, because the new position may lie beyond their splits, where they must not inherit it.
    await mapBounded(childrenOf(range, { partition, modulus: offset.modulus }, context.cluster), reset);
    // The modulus does not rise, because a handler may still be running for a key that has moved. The reader passes the
    // splits as soon as it follows the reset.
    const { offset: stored } = await readOffset(context, partition);
    const modulus =
      stored.origin === origin
        ? Math.min(stored.modulus, offset.modulus)
        : firstModulusOf(partition, context.cluster.basePartitions);
    if (hasFailed) return;
    const write = writeRows(context, (rows) => {
      rows.delete(keys.owner);
      rows.put(keys.offset, packOffset(context, { ...offset, modulus }));
    });
    writes.push(write);
    await write;
    // A member may already have started the child of a split that this client did not know.
    if ((await readModulus(context, partition)) > offset.modulus) await reset(partition);
  };
  try {
    await mapBounded(baseSlicesIn(range, context.cluster), ({ partition }) => reset(partition));
  } catch (error) {
    hasFailed = true;
    const isUntouched = (await Promise.allSettled(writes)).every(
      (write) => write.status === 'rejected' && write.reason?.outcome === 'not_applied',
    );
    throw isUntouched ? error : asPartlyApplied(error, 'some partitions may have been reset');
  }
}
