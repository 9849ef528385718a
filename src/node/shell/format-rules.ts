/**
 * Applies the rules of the data directory's FORMAT file while a node runs: which data formats the log and the store
 * may use, which cluster the directory belongs to, and how admissions and rollbacks are recorded.
 */
import type { RingkeepError } from '../../common/errors.ts';
import type { Log } from '../../common/log.ts';
import { RENEWAL_PROTOCOL, VALUE_LOG_PROTOCOL } from '../../common/protocol-versions.ts';
import type { RowBatch } from '../../common/row-batch.ts';
import type { Topology } from '../../common/topology.ts';
import { DiskError } from '../../disk/disk.ts';
import type { Welcome } from '../../wire/protocol/index.ts';
import { holdsLargeValue } from '../core/index.ts';
import { decideRollback } from '../damage/index.ts';
import { type Format, RENEWAL_FORMAT, VALUE_LOG_FORMAT } from '../meta/index.ts';
import type { WalAppend } from '../wal/index.ts';
import type { CoreRunner } from './core-runner.ts';
import type { DamageService } from './damage-service.ts';
import { type NodeDirectory, randomId } from './directory.ts';
import { FormatUpgrader, formatOfStore } from './format-upgrader.ts';

/** Keeps the FORMAT file of a recovered data directory up to date. */
export class FormatRules {
  readonly #directory: NodeDirectory;
  readonly #runner: CoreRunner;
  readonly #log: Log;
  readonly #upgrader: FormatUpgrader;

  constructor(directory: NodeDirectory, runner: CoreRunner, protocolMax: number, log: Log) {
    this.#directory = directory;
    this.#runner = runner;
    this.#log = log;
    this.#upgrader = new FormatUpgrader(directory.format, directory.openedWal.replicas, protocolMax, log);
  }

  get #format(): Format {
    return this.#directory.format;
  }

  // ---------------------------------------------------------------- data formats

  /** Returns whether the store may keep this row's value in the value log. */
  maySeparate(batch: RowBatch, row: number): boolean {
    return holdsLargeValue(batch, row) && this.#mayStoreUse(VALUE_LOG_PROTOCOL, VALUE_LOG_FORMAT);
  }

  /** Returns whether the value log may compress values and store the heads of renewals (store/values/format.ts). */
  mayUseLongPointers(): boolean {
    return this.#mayStoreUse(RENEWAL_PROTOCOL, RENEWAL_FORMAT);
  }

  #mayStoreUse(gate: number, format: number): boolean {
    return this.#runner.core.protocolGate >= gate && this.#upgrader.permit(format);
  }

  /** Raises the format when the cluster enables a gated protocol version. */
  onGateRaised(): void {
    this.#upgrader.onGateRaised();
  }

  /** Raises the format if a record that is about to be appended to the WAL needs it. */
  beforeAppend(record: WalAppend): void {
    this.#upgrader.beforeAppend(record);
    // This record may switch the replica to the state of a snapshot.
    if (record.type === 'meta') this.#noteState(record.partition);
  }

  /** Raises or lowers the format to the one that the log, the replicas and the store need. Call it periodically. */
  check(): void {
    const { core } = this.#runner;
    const { openedWal, store } = this.#directory;
    for (const partition of core.replicas.byPartition.keys()) this.#noteState(partition);
    this.#upgrader.check(openedWal.wal, core, formatOfStore(store.stats()));
  }

  #noteState(partition: number): void {
    const replica = this.#runner.core.replicas.byPartition.get(partition);
    if (replica === undefined) return;
    const { protocolOfState, transactions } = replica.machine;
    this.#upgrader.noteState(partition, protocolOfState, replica.log.lastIndex, !transactions.isEmpty);
  }

  // ---------------------------------------------------------------- membership of the cluster

  /** Returns false if the router belongs to another cluster. */
  acceptWelcome(welcome: Welcome): boolean {
    const { clusterId } = this.#format;
    return clusterId === '' || welcome.clusterId === '' || clusterId === welcome.clusterId;
  }

  /** Records the cluster and the node's admission that a topology shows. Returns false if it is another cluster's. */
  acceptTopology(topology: Topology): boolean {
    if (topology.clusterId !== '') {
      try {
        this.#format.setClusterId(topology.clusterId);
      } catch (error) {
        this.#log.error('topology_of_another_cluster', { error: error as Error });
        return false;
      }
    }
    if (this.#runner.core.isAdmittedBy(topology)) this.#recordAdmission();
    return true;
  }

  /**
   * Records in the FORMAT file that the controller has admitted (accepted) this process start. The file then
   * no longer needs the ids of earlier starts. A full disk only postpones this write. Any other error, such
   * as a failed fsync, stops the node.
   */
  #recordAdmission(): void {
    try {
      this.#format.markAdmitted();
    } catch (error) {
      if (!(error instanceof DiskError) || error.code !== 'ENOSPC') return this.#runner.fail(error);
      this.#log.warn('admission_not_noted', { error });
    }
  }

  /**
   * Handles the controller's ROLLED_BACK refusal, which means that the data directory holds less than the
   * node previously reported. Depending on the result of `decideRollback`, the node either reopens its data
   * directory or fails, which ends the process.
   */
  onRollback(error: RingkeepError, damage: DamageService, reopen: () => void): void {
    try {
      const action = decideRollback({
        hasOnlySoleVoters: damage.hasOnlySoleVoters(),
        isLogEndLost: this.#format.isLogEndLost,
      });
      if (action === 'mark-log-end-lost') {
        this.#format.markLogEndLost();
        return reopen();
      }
      this.#format.renewIncarnation(randomId());
    } catch (cause) {
      // The FORMAT file could not be updated. It is safe to stop, because the controller will detect the
      // rollback again at the next start.
      return this.#runner.fail(cause);
    }
    this.#runner.fail(error);
  }
}
