/**
 * Lists all mutants. There is at least one for each guarantee and each numbered invariant of the simulation,
 * and one for each rule rather than for each way to break it. If a mutant survives, its check or the fault
 * that exposes it is gone.
 */

import { BACKUP_MUTANTS } from './backups.ts';
import { CLIENT_TRANSACTION_MUTANTS } from './client-transactions.ts';
import { CLIENT_MUTANTS } from './clients.ts';
import { COALESCING_MUTANTS } from './coalescing.ts';
import { CONSUMER_MUTANTS } from './consumers.ts';
import { CONTROLLER_MUTANTS } from './controller.ts';
import { ELECTION_MUTANTS } from './election.ts';
import { EXPIRY_MUTANTS } from './expiry.ts';
import { LINK_MUTANTS } from './links.ts';
import type { Mutant } from './mutant.ts';
import { PLAIN_ENTRY_MUTANTS } from './plain-entries.ts';
import { PLAIN_WRITE_MUTANTS } from './plain-writes.ts';
import { QUIESCENCE_MUTANTS } from './quiescence.ts';
import { READ_MUTANTS } from './reads.ts';
import { RECOVERY_MUTANTS } from './recovery.ts';
import { REPLICATION_MUTANTS } from './replication.ts';
import { ROUTER_BYTE_MUTANTS } from './router-bytes.ts';
import { SESSION_ARCHIVE_MUTANTS } from './session-archive.ts';
import { SICKNESS_MUTANTS } from './sickness.ts';
import { SPLIT_BACKUP_MUTANTS } from './splits-backup.ts';
import { SPLIT_CUT_OVER_MUTANTS } from './splits-cut-over.ts';
import { SPLIT_OPERATOR_MUTANTS } from './splits-operator.ts';
import { SPLIT_RANGE_MUTANTS } from './splits-ranges.ts';
import { SPLIT_ROUTING_MUTANTS } from './splits-routing.ts';
import { SPLIT_SIMULATION_MUTANTS } from './splits-sim.ts';
import { SPLIT_STORE_MUTANTS } from './splits-store.ts';
import { SPLIT_TRANSACTION_MUTANTS } from './splits-transactions.ts';
import { STORAGE_MUTANTS } from './storage.ts';
import { TRANSACTION_MUTANTS } from './transactions.ts';

/** Every mutant that a unit test or the simulation catches. */
export const MUTANTS: readonly Mutant[] = [
  ...REPLICATION_MUTANTS,
  ...CONTROLLER_MUTANTS,
  ...ELECTION_MUTANTS,
  ...SPLIT_OPERATOR_MUTANTS,
  ...STORAGE_MUTANTS,
  ...SPLIT_STORE_MUTANTS,
  ...CLIENT_MUTANTS,
  ...SPLIT_ROUTING_MUTANTS,
  ...READ_MUTANTS,
  ...SPLIT_RANGE_MUTANTS,
  ...COALESCING_MUTANTS,
  ...PLAIN_ENTRY_MUTANTS,
  ...PLAIN_WRITE_MUTANTS,
  ...QUIESCENCE_MUTANTS,
  ...EXPIRY_MUTANTS,
  ...SESSION_ARCHIVE_MUTANTS,
  ...TRANSACTION_MUTANTS,
  ...CLIENT_TRANSACTION_MUTANTS,
  ...SPLIT_TRANSACTION_MUTANTS,
  ...CONSUMER_MUTANTS,
  ...RECOVERY_MUTANTS,
  ...SPLIT_CUT_OVER_MUTANTS,
  ...SPLIT_SIMULATION_MUTANTS,
  ...BACKUP_MUTANTS,
  ...SPLIT_BACKUP_MUTANTS,
  ...LINK_MUTANTS,
  ...SICKNESS_MUTANTS,
  ...ROUTER_BYTE_MUTANTS,
];
