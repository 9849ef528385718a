/**
 * Decides entries of the log once more before a node runs, by the state machine that decided them the first time, with the store
 * read within the call. Only for a partition's only voter: all that it holds counts as committed.
 */
import { promisify } from 'node:util';
import { DamagedRowError, Machine, type MachineState, ReplicaLog } from '../core/index.ts';
import type { Store, StoreWrite } from '../store/index.ts';
import type { WalEntry } from '../wal/index.ts';

/** Of the entries whose effects are one batch. */
const CHUNK_BYTES = 1024 * 1024;

/** One copy of a partition in a store. */
export interface ReplicaStorage {
  readonly store: Store;
  readonly partition: number;
  readonly generation: number;
}

/** Writes a batch. Rejects with DiskError. */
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

/** Applies the entries that follow `state`, writing the rows that it `takes`. Resolves with the machine behind the last one. */
export async function redo(
  { store, partition, generation }: ReplicaStorage,
  state: MachineState,
  entries: Iterable<WalEntry>,
  shouldWrite: (row: StoreWrite) => boolean = () => true,
): Promise<Machine> {
  let written = Promise.resolve();
  const machine: Machine = new Machine(partition, generation, state, {
    store: (effect) => {
      if (effect.kind === 'write')
        written = writeBatch(store, effect.batch.filter(shouldWrite)).then(() => effect.done(null));
    },
    read: ({ key, done }) => done(null, store.getSync(key)),
    onApplied: (index) => machine.outcomes.evict(index),
    onDamaged: (reason) => raise(new DamagedRowError(reason)),
    onDecided: () => {},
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
    while (machine.decidedIndex < lastIndex) machine.advance(log, lastIndex);
    machine.flush();
    await written;
  }
  return machine;
}
