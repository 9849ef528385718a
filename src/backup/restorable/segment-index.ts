/**
 * Finds the listed segments of an archive by their names and by their places in a chain. An archive may have millions of
 * segments, so the index searches sorted lists, and holds only one reference for each segment.
 */
import type { StoredSegment } from '../files/index.ts';

/** Returns the position of the first segment for which `isBefore` is false. It must be false for all later ones too. */
function search(segments: readonly StoredSegment[], isBefore: (segment: StoredSegment) => boolean): number {
  let low = 0;
  for (let high = segments.length; low < high;) {
    const middle = (low + high) >>> 1;
    if (isBefore(segments[middle]!)) low = middle + 1;
    else high = middle;
  }
  return low;
}

/** A place in a chain. Several segments have the same place if several services have forked the chain. */
type Place = Pick<StoredSegment, 'chain' | 'sequence'>;

function comparePlaces(a: Place, b: Place): number {
  if (a.chain === b.chain) return a.sequence - b.sequence;
  return a.chain < b.chain ? -1 : 1;
}

/** The order of the segments that a target lists, as far as their names tell it. */
export class SegmentIndex {
  readonly #byName: readonly StoredSegment[];
  readonly #byPlace: readonly StoredSegment[];

  /** `segments` must be sorted by name. */
  constructor(segments: readonly StoredSegment[]) {
    this.#byName = segments;
    this.#byPlace = segments.toSorted(comparePlaces);
  }

  /** Returns the listed segment of a name, or undefined. */
  find(name: string): StoredSegment | undefined {
    const found = this.#byName[search(this.#byName, (segment) => segment.name < name)];
    return found?.name === name ? found : undefined;
  }

  /** Returns whether a segment is listed. */
  has(name: string): boolean {
    return this.find(name) !== undefined;
  }

  /** Returns the listed segments that can be the predecessor of one. A writer's own segment excludes those of others. */
  predecessorsOf({ name, chain, sequence }: StoredSegment): StoredSegment[] {
    const all = this.#at({ chain, sequence: sequence - 1 }).filter((other) => other.name < name);
    const writer = name.slice(name.lastIndexOf('-'));
    const own = all.filter((other) => other.name.endsWith(writer));
    return own.length > 0 ? own : all;
  }

  /** Returns whether a listed segment shares its place in a chain with another, as those of two services do. */
  isForked(segment: StoredSegment): boolean {
    return this.#at(segment).length > 1;
  }

  #at(place: Place): StoredSegment[] {
    const segments = this.#byPlace;
    const start = search(segments, (segment) => comparePlaces(segment, place) < 0);
    let end = start;
    while (end < segments.length && comparePlaces(segments[end]!, place) === 0) end++;
    return segments.slice(start, end);
  }
}
