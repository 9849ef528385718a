/**
 * Replays log entries into the store before the node starts serving. It uses the normal state machine, with
 * synchronous store reads. It is valid only for a partition's sole voter, whose entire log counts as
 * committed.
 */
import { promisify } from 'node:util';
import {
  DamagedRowError,
  ExpiryCache,
  Machine,
  type MachineState,
  ReplicaLog,
  ValueBudget,
} from '../core/index.ts';
import type { Store, StoreWrite } from '../store/index.ts';
import type { WalEntry } from '../wal/index.ts';

/** The approximate payload size of the entries whose effects are written to the store as one batch. */
const CHUNK_BYTES = 1024 * 1024;

/**
 * Identifies one replica's data in a store, by partition and by generation (the number of one set of the
 * partition's rows).
 */
export interface ReplicaStorage {
  readonly store: Store;
  readonly partition: number;
  readonly generation: number;
}

/** Writes a batch to the store. Rejects with DiskError. */
export async function writeBatch(store: Store, batch: readonly StoreWrite[]): Promise<void> {
  await promisify(store.write.bind(store))(batch);
}

function* chunksOf(entries: Iterable<WalEntry>): Generator<WalEntry[]> {
  let chunk: WalEntry[] = [];
  let bytes = 0;
  for (const entry of entries) {
    chunk.push(entry);
    bytes += entry.payload.length;
    if (bytes < CHUNK_BYTES) continue;
    yield chunk;
    chunk = [];
    bytes = 0;
  }
  if (chunk.length > 0) yield chunk;
}

function raise(error: Error): never {
  throw error;
}

/**
 * Starts a state machine from `state` and applies `entries` to it. Of the resulting rows, only those that
 * `shouldWrite` accepts are written to the store. Resolves with the state machine as it is after the last
 * entry.
 */
export async function redo(
  { store, partition, generation }: ReplicaStorage,
  state: MachineState,
  entries: Iterable<WalEntry>,
  shouldWrite: (row: StoreWrite) => boolean = () => true,
): Promise<Machine> {
  let written = Promise.resolve();
  const budget = new ValueBudget();
  const machine: Machine = new Machine(partition, generation, state, {
    budget,
    // The store does not get every decided row, and it alone says which expiry rows exist.
    expiryCache: new ExpiryCache(0),
    store: (effect) => {
      if (effect.kind === 'write')
        written = writeBatch(store, [...effect.batch].filter(shouldWrite)).then(() => effect.done(null));
    },
    read: ({ key, done }) => done(null, store.getSync(key)),
    onApplied: (index) => machine.outcomes.evict(index),
    onDamaged: (reason) => raise(new DamagedRowError(reason)),
    onReadError: raise,
    onDecided: () => {},
    onPlainDecided: () => {},
    countClientBytes: () => {},
    resume: () => {},
  });
  for (const chunk of chunksOf(entries)) {
    const lastIndex = chunk.at(-1)!.index;
    const log = new ReplicaLog(
      partition,
      () => 0,
      { baseIndex: 0, baseEpoch: 0, lastIndex, commitIndex: 0, logTime: 0 },
      [],
    );
    log.load(chunk);
    while (machine.decidedIndex < lastIndex) {
      while (machine.decidedIndex < lastIndex && budget.mayRewrite) machine.advance(log, lastIndex);
      machine.flush();
      await written;
    }
  }
  return machine;
}
