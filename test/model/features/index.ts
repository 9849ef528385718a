/** The features of the model test. To add one, write a file like the others and list it here and in test/sim/applications/features.ts. */

import type { Feature, RealWorld } from '../world.ts';
import { archive } from './archive.ts';
import { bytePath } from './byte-path.ts';
import { cancellation } from './cancellation.ts';
import { closing } from './closing.ts';
import { collectionBatches } from './collection-batches.ts';
import { collections } from './collections.ts';
import { copies } from './copies.ts';
import { faults } from './faults.ts';
import { groups } from './groups.ts';
import { http } from './http.ts';
import { idempotency } from './idempotency.ts';
import { lastingGroup } from './lasting-group.ts';
import { loads } from './loads.ts';
import { locks } from './locks.ts';
import { profiles } from './profiles.ts';
import { queues } from './queues.ts';
import { reads } from './reads.ts';
import { regions } from './regions.ts';
import { salts } from './salts.ts';
import { schedules } from './schedules.ts';
import { splits } from './splits.ts';
import { standby } from './standby.ts';
import { storage } from './storage.ts';
import { transactions } from './transactions.ts';
import { views } from './views.ts';
import { watches } from './watches.ts';
import { workers } from './workers.ts';
import { writes } from './writes.ts';

/**
 * Features finish in this order. Those that write in the background therefore precede those that read the final state.
 * They start in the reverse order, so that `archive` sees all writes, and `bytePath` starts before any transaction.
 */
export const FEATURES: Readonly<Record<string, (world: RealWorld) => Feature>> = {
  schedules,
  queues,
  workers,
  cancellation,
  writes,
  http,
  transactions,
  collections,
  collectionBatches,
  idempotency,
  locks,
  loads,
  salts,
  regions,
  closing,
  reads,
  views,
  watches,
  groups,
  lastingGroup,
  bytePath,
  archive,
  standby,
  copies,
  faults,
  splits,
  profiles,
  storage,
};
