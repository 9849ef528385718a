/**
 * Whether one process of a cluster may be stopped now, and what that costs even then. Pure: survey.ts has asked, plan.ts gives the order.
 * INVARIANT: a voter counts only by its own word, that it has what was committed a moment ago. What is not known is waited for.
 * INVARIANT: what no waiting mends, as with a replication factor of 2, is a warning and not a wait.
 */
import {
  type NodeRecord,
  type PartitionRecord,
  quorumSize,
  type Replica,
  type Topology,
  usesEtcd,
} from '../../common/topology.ts';
import type { ReplicaReport } from '../../wire/protocol/index.ts';
import type { ShownRouter } from '../admin/shown-routers.ts';

/** What a node says of itself. */
export interface NodeWord {
  readonly id: string;
  /** Null: it tells none, as earlier builds. */
  readonly version: string | null;
  readonly protocol: number | null;
  readonly controllerAttached: boolean;
  readonly draining: boolean;
  readonly diskFull: boolean;
  readonly replicas: readonly ReplicaReport[];
}

/** A cluster at one moment. */
export interface Survey {
  readonly topology: Topology | null;
  /** Why there is no controller; null: there is one. */
  readonly noController: string | null;
  /** What the controller waits for; empty: nothing. */
  readonly waitingFor: string;
  readonly routers: readonly ShownRouter[];
  /** Addresses of the URL at which nobody answers, besides those of `routers`. */
  readonly silent: readonly string[];
  /** Those that have answered, by id. */
  readonly nodes: ReadonlyMap<string, NodeWord>;
  /** The highest commit index of each partition, of a moment before the `nodes` have answered. */
  readonly committed: ReadonlyMap<number, number>;
  /** Why partitions are not served, as the controller says. */
  readonly unavailable: ReadonlyMap<number, string>;
  /** Open moves of a plan that runs; null: not known. */
  readonly moves: number | null;
}

/** Something that is waited for. */
export interface Wait {
  readonly kind:
    | 'cluster'
    | 'controller'
    | 'router'
    | 'node'
    | 'leader'
    | 'replicas'
    | 'quorum'
    | 'moves'
    | 'build';
  readonly text: string;
}

/** Whether a process may be stopped: if nothing is waited for. */
export interface Verdict {
  readonly waits: readonly Wait[];
  readonly warnings: readonly string[];
}

const PARTITIONS_NAMED_MAX = 8;

function partitionsText(records: readonly Pick<PartitionRecord, 'partition'>[]): string {
  const numbers = records.map(({ partition }) => partition).sort((a, b) => a - b);
  const more = numbers.length - PARTITIONS_NAMED_MAX;
  const named = numbers.slice(0, PARTITIONS_NAMED_MAX).join(', ');
  return `${numbers.length === 1 ? 'partition' : 'partitions'} ${named}${more > 0 ? ` and ${more} more` : ''}`;
}

/** Returns the nodes that belong to the cluster. */
export function membersOf({ topology }: Survey): NodeRecord[] {
  return (topology?.nodes ?? []).filter(({ membership }) => membership !== 'NODE_GONE');
}

/** Returns the partitions on which a node votes. */
export function votedBy({ topology }: Survey, id: string): PartitionRecord[] {
  return (topology?.records ?? []).filter(({ voters, previousVoters }) =>
    [...voters, ...previousVoters].some(({ node }) => node === id),
  );
}

/** Returns why a node cannot be counted on; null: it can. */
function absenceOf(survey: Survey, id: string): string | null {
  const record = survey.topology?.nodes.find((node) => node.id === id);
  const word = survey.nodes.get(id);
  if (record === undefined) return 'is not known to the controller';
  if (word === undefined && record.alive) return `does not answer at ${record.clientAddress}`;
  if (word === undefined) return record.reason === '' ? 'is down' : `is down (${record.reason})`;
  if (word.draining) return 'is stopping';
  if (!record.alive || !word.controllerAttached) return 'is not attached to the controller';
  return word.diskFull ? 'has a full disk' : null;
}

function reportOf(survey: Survey, { id, node }: Replica): ReplicaReport | undefined {
  return survey.nodes.get(node)?.replicas.find(({ replica }) => replica === id);
}

function isLevel(survey: Survey, { partition }: PartitionRecord, voter: Replica): boolean {
  const report = reportOf(survey, voter);
  if (report?.state !== 'follower' && report?.state !== 'leader') return false;
  return report.commitIndex >= (survey.committed.get(partition) ?? Number.POSITIVE_INFINITY);
}

/** By the leader's own word too: the record of one that has just restarted is still `established`. */
function isLed(survey: Survey, { leader, established, epoch }: PartitionRecord): boolean {
  const report = leader === null ? undefined : reportOf(survey, { id: leader.replica, node: leader.node });
  return established && report?.ledEpoch === epoch && report.established && !report.paused;
}

function leaderWaits(survey: Survey, records: readonly PartitionRecord[]): Wait[] {
  const unled = records.filter((record) => !isLed(survey, record));
  if (unled.length === 0) return [];
  const reason = unled.map(({ partition }) => survey.unavailable.get(partition)).find(Boolean);
  return [
    {
      kind: 'leader',
      text: `no established leader for ${partitionsText(unled)}${reason ? `: ${reason}` : ''}`,
    },
  ];
}

/** What is wrong with the voters of these partitions, node by node, but for the node `except`. */
function voterWaits(survey: Survey, records: readonly PartitionRecord[], except?: string): Wait[] {
  const nodes = new Set(records.flatMap(({ voters }) => voters.map(({ node }) => node)));
  return inOrder([...nodes].filter((id) => id !== except)).flatMap((id): Wait[] => {
    const absence = absenceOf(survey, id);
    if (absence !== null) return [{ kind: 'node', text: `${id} ${absence}` }];
    const behind = records.filter((record) =>
      record.voters.some((voter) => voter.node === id && !isLevel(survey, record, voter)),
    );
    if (behind.length === 0) return [];
    return [{ kind: 'replicas', text: `${id} has not caught up in ${partitionsText(behind)}` }];
  });
}

function inOrder(ids: readonly string[]): string[] {
  return [...ids].sort(compareNames);
}

/** Orders names as people do: n2 before n10. */
export function compareNames(one: string, other: string): number {
  return one.localeCompare(other, 'en', { numeric: true });
}

/** Returns what makes the rest of a survey worthless: the topology is not the present one. */
export function controlWaits({ noController, topology, waitingFor }: Survey): Wait[] {
  if (noController !== null) return [{ kind: 'controller', text: `there is no controller: ${noController}` }];
  if (waitingFor !== '') return [{ kind: 'cluster', text: `the controller waits for ${waitingFor}` }];
  const isFormed =
    topology !== null && topology.clusterId !== '' && topology.records.length === topology.partitions;
  return isFormed ? [] : [{ kind: 'cluster', text: 'the cluster is not formed' }];
}

function moveWaits({ moves, topology }: Survey): Wait[] {
  if (moves === null) return [{ kind: 'moves', text: 'the controller does not tell whether replicas move' }];
  if (moves > 0) {
    const text = `replicas are being moved, ${moves} to go; \`ringkeep rebalance --abort\` ends that`;
    return [{ kind: 'moves', text }];
  }
  const changing = (topology?.records ?? []).filter(
    (each) => each.learners.length + each.previousVoters.length > 0,
  );
  if (changing.length === 0) return [];
  return [{ kind: 'moves', text: `voters are being replaced in ${partitionsText(changing)}` }];
}

function routerWaits({ routers, silent }: Survey, except?: string): Wait[] {
  const texts = routers.flatMap(({ id, answers, clientAddress, store, storeTrouble }) => {
    if (id === except) return [];
    if (!answers) return `${id} does not answer at ${clientAddress || 'any address that is known'}`;
    return storeTrouble === '' ? [] : `${id} does not reach ${store}: ${storeTrouble}`;
  });
  return [...texts, ...silent.map((at) => `nobody answers at ${at}, which the URL names`)].map((text) => ({
    kind: 'router',
    text,
  }));
}

/** Returns all that is missing until every process is there, every partition led and every voter level. */
export function waitsForWhole(survey: Survey): Wait[] {
  const records = survey.topology?.records ?? [];
  return [...routerWaits(survey), ...voterWaits(survey, records), ...leaderWaits(survey, records)];
}

function nodeWarnings(topology: Topology | null, records: readonly PartitionRecord[]): string[] {
  const warnings: string[] = [];
  const has = (voters: number) => records.some((record) => record.voters.length === voters);
  if (has(1))
    warnings.push('with replication factor 1, the partitions of a node are not served while it is away');
  if (has(2))
    warnings.push('with replication factor 2, the partitions of a node have no quorum while it is away');
  const { cluster, keyspaces = [] } = topology?.acks ?? {};
  if (records.length > 0 && [cluster, ...keyspaces.map(({ ack }) => ack)].includes('ACK_ALL'))
    warnings.push('writes at the default level `all` can end with ACK_NOT_REACHED while a node is away');
  return warnings;
}

/** Returns whether a node may be stopped now. */
export function verdictOnNode(survey: Survey, id: string): Verdict {
  const records = votedBy(survey, id);
  const warnings = nodeWarnings(survey.topology, records);
  const control = controlWaits(survey);
  if (control.length > 0) return { waits: control, warnings };
  // Nothing depends on a node that is down.
  const isDown =
    !survey.nodes.has(id) && survey.topology?.nodes.some((node) => node.id === id && !node.alive);
  if (isDown) return { waits: [], warnings: [] };
  const short = records.filter((record) => {
    const others = record.voters.filter(({ node }) => node !== id);
    const left = others.filter(
      (voter) => absenceOf(survey, voter.node) === null && isLevel(survey, record, voter),
    );
    return left.length < Math.min(others.length, quorumSize(record.voters.length));
  });
  const quorum: Wait[] =
    short.length === 0
      ? []
      : [{ kind: 'quorum', text: `without ${id}, ${partitionsText(short)} would have no quorum` }];
  const waits = [
    ...voterWaits(survey, short, id),
    ...quorum,
    ...leaderWaits(survey, records),
    ...moveWaits(survey),
  ];
  return { waits, warnings };
}

/** Whether more routers than one are meant to run. One that restarts is listed nowhere, so this goes by what hints at it. */
function isMeantForMany({ routers, silent, topology }: Survey): boolean {
  return routers.length + silent.length > 1 || routers.some(usesEtcd) || (topology?.routers?.length ?? 0) > 0;
}

function routerWarnings(survey: Survey, router: ShownRouter, isAlone: boolean): string[] {
  if (isAlone)
    return [`${router.id} is the only router: while it is away, routed clients wait and nothing fails over`];
  if (!router.controller) return [];
  if (!usesEtcd(router)) return [`${router.id} has the embedded store: while it is away, nothing fails over`];
  const older = [...survey.nodes.values()].filter(({ version }) => version === null).map(({ id }) => id);
  if (older.length === 0) return [];
  return [
    `until they are upgraded, these find only a controller that their --router names: ${inOrder(older).join(', ')}`,
  ];
}

/** Returns whether a router may be stopped now. `isSingle`: it is known that no other one is to come. */
export function verdictOnRouter(survey: Survey, router: ShownRouter, isSingle: boolean): Verdict {
  const others = survey.routers.filter(({ id }) => id !== router.id);
  const isAlone = others.length === 0 && (isSingle || !isMeantForMany(survey));
  const warnings = routerWarnings(survey, router, isAlone);
  const control = controlWaits(survey);
  if (control.length > 0) return { waits: control, warnings };
  const mustTakeOver = router.controller && usesEtcd(router);
  const hasHeir = others.some(
    (other) => other.answers && other.storeTrouble === '' && (!mustTakeOver || usesEtcd(other)),
  );
  const waits: Wait[] = [];
  if (!isAlone && !hasHeir) {
    const advice = others.length === 0 ? ': start one, or accept a pause with --single-router' : '';
    waits.push(...routerWaits(survey, router.id), {
      kind: 'router',
      text: `no other router can take over from ${router.id}${advice}`,
    });
  }
  if (router.controller)
    waits.push(...leaderWaits(survey, survey.topology?.records ?? []), ...moveWaits(survey));
  return { waits, warnings };
}
