/**
 * Defines the row in which a cluster records its region and the others (docs/internals/shared-keyspaces.md). It is JSON, and a
 * stored format. The service of the region writes it, and clients read it to know the keyspaces of a shared key's rows.
 * INVARIANT: no region with rows ever leaves the list, and none gets rows here until every cached list has it.
 */

import { asBuffer } from '../../common/bytes.ts';
import { RingkeepError } from '../../common/errors.ts';
import { isCount, isFields, isListOf, parseFields } from '../../common/json-shape.ts';
import { MEMBERSHIP_KEY, REGIONS_KEYSPACE } from '../../common/managed-keyspaces.ts';
import { type CallOptions, CODEC_TAGS, invalid, putSpec } from '../calls/index.ts';
import { getStored, type KeyspaceContext } from '../features/index.ts';

const MEMBERSHIP_FORMAT = 1;

/** A reader may use a list of regions for rows that it has read up to this long after it has asked for the list. */
export const MEMBERSHIP_CACHE_MS = 1_000;

/** A region, which may have been removed. */
export interface Region {
  readonly name: string;
  readonly clusterId: string;
  /** The region from which the others copy its rows: itself, or after its removal a survivor. Null until that is chosen. */
  readonly source: string | null;
}

/** What a cluster knows of the regions. */
export interface Membership {
  /** The name of the cluster's own region. */
  readonly self: string;
  /** Sorted by name. It includes the own region. */
  readonly regions: readonly Region[];
  /** True while a cluster that has joined under a new name may still have rows that the others have deleted. */
  readonly isJoining?: true | undefined;
  /** The version of the row, or 0 before it is first written. */
  readonly version: number;
}

/** Throws INVALID_ARGUMENT unless `name` can be that of a region. */
export function checkRegionName(name: string): void {
  if (!/^[a-z][a-z0-9-]{0,31}$/.test(name))
    throw invalid(
      `${JSON.stringify(name)} cannot name a region; use up to 32 lower-case letters, digits and hyphens, beginning with a letter`,
    );
}

/** Returns whether a region takes writes. */
export function isActive({ name, source }: Region): boolean {
  return source === name;
}

/** Returns the entry of a region, if it is known. */
export function regionNamed({ regions }: Membership, name: string): Region | undefined {
  return regions.find((region) => region.name === name);
}

/** Returns why the cluster with this id must not write shared keyspaces, or null. */
export function findWriteObstacle(membership: Membership, clusterId: string): string | null {
  const own = regionNamed(membership, membership.self)!;
  if (own.clusterId !== clusterId)
    return `this cluster has the data of region ${own.name}, but is another cluster; remove ${own.name} with \`ringkeep region remove\`, and run the service under a new name`;
  return isActive(own)
    ? null
    : `region ${own.name} was removed; to join again, run its service under a new name`;
}

function isRegion(region: unknown): boolean {
  if (!isFields(region)) return false;
  return [region.name, region.clusterId, region.source ?? ''].every((field) => typeof field === 'string');
}

/** Resolves with null if the cluster is not a region. Rejects with FORMAT_TOO_NEW, DAMAGED, or the errors of a get. */
export async function readMembership(
  context: KeyspaceContext,
  options: CallOptions,
): Promise<Membership | null> {
  const { found, value, version } = await getStored(
    { ...context, name: REGIONS_KEYSPACE },
    MEMBERSHIP_KEY,
    options,
  );
  if (!found) return null;
  const { format, self, regions, isJoining } = parseFields(asBuffer(value).toString()) ?? {};
  if (isCount(format) && format > MEMBERSHIP_FORMAT)
    throw new RingkeepError('FORMAT_TOO_NEW', 'a newer version has written the list of regions; upgrade');
  const membership = { self, regions, isJoining, version } as Membership;
  if (isListOf(regions, isRegion) && regionNamed(membership, membership.self)) return membership;
  throw new RingkeepError(
    'DAMAGED',
    `the key ${MEMBERSHIP_KEY} in the keyspace ${REGIONS_KEYSPACE} is malformed`,
  );
}

/** Stores a membership, and resolves with it. Rejects with CONFLICT unless the row still has its `version`. */
export async function writeMembership(
  context: KeyspaceContext,
  { self, regions: unsorted, isJoining, version }: Membership,
  options: CallOptions,
): Promise<Membership> {
  const regions = unsorted.toSorted((a, b) => (a.name < b.name ? -1 : 1));
  const value = Buffer.from(JSON.stringify({ format: MEMBERSHIP_FORMAT, self, regions, isJoining }));
  const condition = version === 0 ? { ifAbsent: true } : { ifVersion: version };
  const receipt = await context.runner.submit(
    putSpec({ ...context, name: REGIONS_KEYSPACE }, MEMBERSHIP_KEY, value, CODEC_TAGS.json, {
      ...options,
      ...condition,
    }),
  );
  if (!receipt.applied)
    throw new RingkeepError('CONFLICT', 'the list of regions has changed meanwhile; try again');
  return { self, regions, isJoining, version: receipt.version };
}
