/** Draws the data, the clients and the events of one run of the memory search. All of them are within the stated limits. */
import { KEY_BYTES_MAX, NODE_MEMORY_BYTES, VALUE_BYTES_MAX } from '../../src/common/limits.ts';
import { createRandom } from '../../src/common/random.ts';

/** The keys and values of a run. */
export interface DataShape {
  readonly keyBytes: number;
  /** What makes a key long: a prefix of all keys, a repetitive suffix, or random text after its number. */
  readonly padding: 'sharedPrefix' | 'repeatedSuffix' | 'randomSuffix';
  /** If true, new keys ascend. Otherwise they are spread over the whole range. */
  readonly isAscending: boolean;
  readonly valueBytes: number;
  readonly isCompressible: boolean;
  /** If true, every value has a time to live, which outlasts the run. */
  readonly hasTtl: boolean;
}

/**
 * The kinds of clients, with the numbers from which one is drawn for each. clients.ts says what a number counts. A run lacks
 * most kinds, because all together would leave each too little of the processors to fill any memory.
 */
const CLIENT_COUNTS = {
  writers: [16, 256, 1_024],
  batches: [0, 0, 2, 8],
  readers: [0, 0, 64, 1_024],
  scanners: [0, 0, 0, 4, 64],
  views: [0, 0, 0, 200],
  connections: [0, 0, 0, 0, 300, 1_500],
  watches: [0, 0, 0, 2_000, 12_000],
  slowReaders: [0, 0, 0, 4, 32],
  httpWatches: [0, 0, 0, 0, 300, 3_000],
} as const;

export type ClientKind = keyof typeof CLIENT_COUNTS;

/** Everything that a seed decides. */
export interface Scenario extends DataShape, Record<ClientKind, number> {
  readonly memoryBytes: number;
  readonly partitions: number;
  readonly isEncrypted: boolean;
  readonly hasTls: boolean;
  readonly mode: 'routed' | 'direct';
  /** What happens under load, in the last third of the run. `join` adds a node, which receives snapshots. */
  readonly event: 'scrub' | 'restart' | 'crash' | 'join';
}

/** Returns the scenario of a seed. */
export function drawScenario(seed: number): Scenario {
  const random = createRandom(seed);
  const pick = <const T>(choices: readonly T[]): T => choices[random.integer(choices.length)]!;
  const counts = Object.entries(CLIENT_COUNTS).map(([kind, choices]) => [kind, pick(choices)]);
  const drawn: Scenario = {
    keyBytes: pick([32, 250, 1_000, 1_000, 2_100, 4_000, KEY_BYTES_MAX]),
    padding: pick(['sharedPrefix', 'sharedPrefix', 'repeatedSuffix', 'randomSuffix']),
    isAscending: pick([false, true]),
    valueBytes: pick([1, 1, 100, 900, 900, 1_100, 20_000, VALUE_BYTES_MAX]),
    isCompressible: pick([false, true, true]),
    hasTtl: pick([false, false, true]),
    ...(Object.fromEntries(counts) as Record<ClientKind, number>),
    // The smallest budget is reached soonest, but only the default one has caches of the usual size.
    memoryBytes: pick([NODE_MEMORY_BYTES.min, NODE_MEMORY_BYTES.min, NODE_MEMORY_BYTES.default]),
    partitions: pick([1, 12, 48]),
    isEncrypted: pick([false, false, true]),
    hasTls: pick([false, false, true]),
    mode: pick(['routed', 'direct']),
    event: pick(['scrub', 'restart', 'crash', 'join']),
  };
  // The HTTP client has no TLS, which a gateway of a secure cluster demands.
  return drawn.hasTls ? { ...drawn, httpWatches: 0 } : drawn;
}
