import { expect, it } from 'vitest';
import { nameSegment, type StoredSegment } from '../files/index.ts';
import { SegmentIndex } from './segment-index.ts';

function stored(until: number, sequence: number, chain: string, writer: string): StoredSegment {
  return { ...nameSegment(until, sequence, chain.repeat(8), writer.repeat(8)), bytes: 1 };
}

const first = stored(10, 1, 'b', '1');
const otherChain = stored(15, 1, 'a', '1');
const second = stored(20, 2, 'b', '1');
const fork = stored(21, 2, 'b', '2');
const third = stored(30, 3, 'b', '1');
const newWriter = stored(31, 3, 'b', '3');
const lateFork = stored(32, 2, 'b', '3');
const afterHole = stored(50, 5, 'b', '1');
const segments = [first, otherChain, second, fork, third, newWriter, lateFork, afterHole];
const index = new SegmentIndex(segments);

it('finds exactly the listed names', () => {
  for (const segment of segments) expect(index.find(segment.name)).toBe(segment);
  for (const name of ['', stored(40, 4, 'b', '1').name, 'data/']) expect(index.has(name)).toBe(false);
  expect(new SegmentIndex([]).has(first.name)).toBe(false);
});

it("prefers a writer's own predecessor, and otherwise offers all that have earlier names", () => {
  expect(index.predecessorsOf(third)).toEqual([second]);
  expect(index.predecessorsOf(fork)).toEqual([first]);
  expect(index.predecessorsOf(newWriter)).toEqual([second, fork]);
});

it('knows no predecessor at the start of a chain or after a hole', () => {
  for (const segment of [first, otherChain, afterHole]) expect(index.predecessorsOf(segment)).toEqual([]);
});

it('calls the segments forked that share a place in one chain', () => {
  expect(segments.filter((segment) => !index.isForked(segment))).toEqual([first, otherChain, afterHole]);
});
