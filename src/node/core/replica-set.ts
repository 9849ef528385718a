/**
 * Which replicas this node holds: brings them back after a restart, makes a new one when a record names it, drops one
 * when an established record without previous voters no longer does (docs/internals/protocol.md, "Removal").
 * INVARIANT: an empty replica is created only under an id minted for this very process run, and once (replica-id.ts).
 */
import { NO_BYTES } from '../../common/bytes.ts';
import { DiskError } from '../../common/disk/disk.ts';
import { mayCreateReplica, parseReplicaId } from '../../common/replica-id.ts';
import type { PartitionRecord } from '../../common/topology.ts';
import type { ReplicaReport } from '../../wire/protocol/index.ts';
import type { RecoveredReplica, ReplicaMeta } from '../wal/index.ts';
import type { Host, RestoreInput } from './host/index.ts';
import type { NodeResources } from './leadership.ts';
import { ReplicaDriver } from './replica-driver.ts';
import type { Replica, ReplicaInit } from './replication/index.ts';
import {
  checkRecoveredState,
  DamagedRowError,
  type DedupLimits,
  dedupLimits,
  initialState,
  ReplicaLog,
  readState,
  replayDedup,
  storeKey,
  storeRange,
  UnknownEntryError,
} from './state/index.ts';

/** Returns the durable state of a replica that has promised nothing. */
export function initialMeta(replica: string, generation: number): ReplicaMeta {
  const promise = { promiseEpoch: 0, reservationId: '', configuration: 0, voters: [], previousVoters: [] };
  return { replica, ...promise, generation, baseIndex: 0, baseEpoch: 0, damaged: false };
}

/** The replicas of one node by partition. */
export class ReplicaSet {
  readonly byPartition = new Map<number, Replica>();
  /** What drives each of them. */
  readonly drivers = new Map<number, ReplicaDriver>();
  readonly #host: Host;
  readonly #appendWal: Host['appendWal'];
  readonly #shared: NodeResources;
  readonly #limits: DedupLimits;
  /** Whose rows are still there, by the record that drops them. */
  readonly dropping: { lsn: number; generation: number; report: ReplicaReport }[] = [];
  /** Those that this run has dropped durably: their ids never come back, which no later list of what is held would say. */
  readonly #removed: ReplicaReport[] = [];
  readonly #created = new Set<string>();
  readonly #newestGeneration: number;

  /** `newestGeneration`: no copy made by an earlier process run has a generation at or above it. */
  constructor(host: Host, shared: NodeResources, newestGeneration: number) {
    this.#host = host;
    this.#appendWal = host.appendWal.bind(host);
    this.#shared = shared;
    this.#limits = dedupLimits(host.options);
    this.#newestGeneration = newestGeneration;
  }

  // ---------------------------------------------------------------- restart

  /** Brings back a replica from what the WAL and the store hold. */
  restore(recovered: RecoveredReplica, input: RestoreInput): void {
    const { partition, meta } = recovered;
    let damage = recovered.damage;
    let state = initialState(this.#limits);
    try {
      const keyOf = (table: number) => storeKey(partition, meta.generation, table, NO_BYTES);
      state = readState((table) => input.store.getSync(keyOf(table)), this.#limits);
    } catch (error) {
      const unreadable = error instanceof DiskError && error.code === 'EIO';
      if (!unreadable && !(error instanceof DamagedRowError)) throw error;
      damage ??= error.message;
    }
    const { mark, dedup, checkpointIndex } = state;
    damage ??= this.#checkIncarnation(meta) ?? checkRecoveredState(recovered, mark, checkpointIndex);
    if (damage !== null) return this.#restoreDamaged(recovered, damage);
    const start = {
      baseIndex: meta.baseIndex,
      baseEpoch: meta.baseEpoch,
      lastIndex: recovered.lastIndex,
      commitIndex: mark.index,
      commitEpoch: mark.epoch,
      logTime: mark.logTime,
    };
    const log = new ReplicaLog(partition, this.#appendWal, start, recovered.epochs);
    try {
      replayDedup(dedup, input.entries(partition, checkpointIndex + 1), mark.index);
      log.load([...input.entries(partition, mark.index + 1)]);
    } catch (error) {
      const damaged = error instanceof DiskError && error.code === 'EIO';
      if (!damaged && !(error instanceof UnknownEntryError)) throw error;
      return this.#restoreDamaged(recovered, error.message);
    }
    this.#add({ meta, log, state });
    this.#clearOtherGenerations(partition, meta.generation);
  }

  /** A directory that turned out to be an old copy has another incarnation since: what it held before counts no more. */
  #checkIncarnation({ replica }: ReplicaMeta): string | null {
    const createdIn = parseReplicaId(replica)?.incarnation;
    return createdIn === this.#host.options.incarnation
      ? null
      : `it was created in incarnation ${createdIn} of the directory`;
  }

  #restoreDamaged(recovered: RecoveredReplica, reason: string): void {
    const { partition, meta, lastIndex } = recovered;
    const { replica } = this.#addEmpty(partition, meta, lastIndex);
    // The WAL has marked what it found damaged itself; that is told here like all other damage.
    if (replica.usable) replica.markDamaged(reason);
    else this.#host.event({ level: 'error', event: 'replica_damaged', partition, reason });
  }

  /** Removes copies that an interrupted install or switch has left behind. */
  #clearOtherGenerations(partition: number, generation: number): void {
    this.#clearGenerationsBelow(partition, generation);
    const currentRange = storeRange(partition, generation);
    if (generation + 1 < this.#newestGeneration) {
      const { from: end } = storeRange(partition, this.#newestGeneration);
      this.#host.store({ kind: 'clear', from: currentRange.to, to: end });
    }
  }

  /** Removes every copy of a partition below a generation. */
  #clearGenerationsBelow(partition: number, generation: number): void {
    const { from } = storeRange(partition, 0);
    const { from: to } = storeRange(partition, generation);
    this.#host.store({ kind: 'clear', from, to });
  }

  /** Removes what is left of replicas that were dropped before the restart; after every `restore`. */
  clearLeftovers(partitions: number): void {
    for (let partition = 0; partition < partitions; partition++) {
      if (!this.byPartition.has(partition)) this.#clearGenerationsBelow(partition, this.#newestGeneration);
    }
  }

  #add(start: ReplicaInit): ReplicaDriver {
    const driver = new ReplicaDriver(this.#host, start, this.#shared);
    this.drivers.set(start.log.partition, driver);
    this.byPartition.set(start.log.partition, driver.replica);
    return driver;
  }

  /** Adds a replica that holds nothing, and whose log ends at `index`. */
  #addEmpty(partition: number, meta: ReplicaMeta, index: number): ReplicaDriver {
    const start = { baseIndex: index, baseEpoch: 0, lastIndex: index, commitIndex: index, logTime: 0 };
    const log = new ReplicaLog(partition, this.#appendWal, start, []);
    const mark = { index, epoch: 0, logTime: 0 };
    return this.#add({ meta, log, state: { ...initialState(this.#limits), mark, checkpointIndex: index } });
  }

  /**
   * Clears the rows of dropped replicas once that is durable: a crash before finds the replica, and has to find its rows.
   * Returns the reports that they are gone.
   */
  onDurable(): ReplicaReport[] {
    const before = this.#removed.length;
    while (this.dropping[0] !== undefined && this.dropping[0].lsn <= this.#host.durableLsn) {
      const { generation, report } = this.dropping.shift()!;
      // A replica made later gets a higher generation, so nothing is ever written into the range being cleared.
      this.#clearGenerationsBelow(report.partition, generation + 1);
      this.#removed.push(report);
    }
    return this.#removed.slice(before);
  }

  /** What this node holds, and what this run of it has dropped. */
  reports(): ReplicaReport[] {
    return [...this.liveReports(), ...this.#removed];
  }

  /** What this node holds. */
  liveReports(): ReplicaReport[] {
    return [...this.drivers.values()].map((driver) => driver.report());
  }

  // ---------------------------------------------------------------- records

  /** Follows a newer record: hands it to the replica it names, creates or drops one. */
  onRecord(record: PartitionRecord): void {
    const existing = this.drivers.get(record.partition);
    const newId = this.#findCreatableId(record);
    if (existing !== undefined) {
      if (!existing.replica.usable && newId !== null) this.#drop(existing, 'replaced after damage');
      else if (mayDrop(record, existing.replica)) this.#drop(existing, 'no longer in the topology');
      else return existing.onRecord(record);
    }
    if (newId !== null) this.#create(record, newId);
  }

  /** An id on this node that may still be created: a learner, or a voter of a partition that never had a leader. */
  #findCreatableId(record: PartitionRecord): string | null {
    const { nodeId, incarnation, boot } = this.#host.options;
    const startIdentity = { node: nodeId, incarnation, boot };
    const neverLed = !record.led && record.previousVoters.length === 0;
    for (const member of neverLed ? [...record.learners, ...record.voters] : record.learners) {
      if (member.node !== nodeId || this.#created.has(member.id)) continue;
      if (mayCreateReplica(member.id, startIdentity)) return member.id;
    }
    return null;
  }

  #create(record: PartitionRecord, id: string): void {
    const { partition } = record;
    this.#created.add(id);
    const meta = initialMeta(id, this.#host.nextGeneration());
    const driver = this.#addEmpty(partition, meta, 0);
    driver.replica.setMeta(meta);
    driver.replica.event('info', 'replica_created', { replica: id });
    driver.onRecord(record);
  }

  #drop(driver: ReplicaDriver, reason: string): void {
    const { replica } = driver;
    const { partition, meta } = replica;
    driver.retire(reason);
    this.drivers.delete(partition);
    this.byPartition.delete(partition);
    const lsn = this.#host.appendWal({ type: 'drop', partition });
    const report: ReplicaReport = { ...driver.report(), state: 'removed' };
    this.dropping.push({ lsn, generation: meta.generation, report });
    replica.event('info', 'replica_dropped', { replica: meta.replica, reason });
  }
}

function isMember(record: PartitionRecord, id: string): boolean {
  return [...record.voters, ...record.previousVoters, ...record.learners].some((member) => member.id === id);
}

/** Only an established record without previous voters proves that a replica it does not name is not needed any more. */
function mayDrop(record: PartitionRecord, replica: Replica): boolean {
  if (!record.established || record.previousVoters.length > 0) return false;
  return !isMember(record, replica.meta.replica) && replica.meta.promiseEpoch <= record.epoch;
}
