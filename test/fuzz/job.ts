/** The messages between the fuzzer and its thread. */

/** Places in the shared counters, which outlive a thread that hangs or dies. `reading` is 1 while the case `next - 1` is read. */
export const COUNTER = { next: 0, reading: 1, accepted: 2, refused: 3 } as const;

/** Cases of a target, from the counter `next` up to `last`, or until the time is over. */
export interface Job {
  readonly target: string;
  readonly seed: number;
  readonly last: number;
  readonly timeMs: number;
  readonly counters: Uint32Array;
}

/** Something that a reader must not do, and the cases that show it, both ends included. */
export interface Finding {
  readonly kind: 'crash' | 'hang' | 'allocation' | 'leak' | 'sample';
  readonly text: string;
  readonly cases: readonly [first: number, last: number];
}

/** The memory in use after garbage collection. */
export interface Memory {
  readonly heapBytes: number;
  readonly bufferBytes: number;
}

/** The thread sends the names of its targets once; then for each job findings, and last the memory before and after. */
export type Told = { readonly finding: Finding } | { readonly memory: readonly [Memory, Memory] };
