/** Selects the features of the model that a simulated run has. */
import { bytePath } from '../../model/features/byte-path.ts';
import { cancellation } from '../../model/features/cancellation.ts';
import { closing } from '../../model/features/closing.ts';
import { collectionBatches } from '../../model/features/collection-batches.ts';
import { collections } from '../../model/features/collections.ts';
import { groups } from '../../model/features/groups.ts';
import { idempotency } from '../../model/features/idempotency.ts';
import { lastingGroup } from '../../model/features/lasting-group.ts';
import { loads } from '../../model/features/loads.ts';
import { locks } from '../../model/features/locks.ts';
import { queues } from '../../model/features/queues.ts';
import { reads } from '../../model/features/reads.ts';
import { salts } from '../../model/features/salts.ts';
import { schedules } from '../../model/features/schedules.ts';
import { transactions } from '../../model/features/transactions.ts';
import { views } from '../../model/features/views.ts';
import { watches } from '../../model/features/watches.ts';
import { workers } from '../../model/features/workers.ts';
import { writes } from '../../model/features/writes.ts';
import type { Feature } from '../../model/world.ts';
import type { FeatureChoices } from '../features.ts';
import { backups } from './backups.ts';
import { regions } from './regions.ts';
import { standby } from './standby.ts';
import type { SimulatedWorld } from './world.ts';

/** Returns the features in the order of test/model/features/index.ts, which explains that order. */
export function selectFeatures(has: FeatureChoices): Record<string, (world: SimulatedWorld) => Feature> {
  return {
    ...(has.schedules && { schedules, cancellation }),
    ...(has.queues && { queues, workers }),
    writes,
    transactions,
    collections,
    collectionBatches,
    idempotency,
    locks,
    loads,
    ...(has.salting && { salts }),
    ...(has.regions && { regions }),
    closing,
    reads,
    views,
    watches,
    ...(has.groups && { groups, lastingGroup }),
    ...(has.plainLoad && { bytePath }),
    ...(has.backups && { backups }),
    // Its audit comes last, because it makes the cluster read-only.
    ...(has.standby && { standby }),
  };
}
