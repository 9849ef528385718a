/** Accumulates the frames of the live stream into the history that the charts, the heat map and the events show. */
import type { ClusterEvent, LiveFrame } from '../api/types.ts';

export const HISTORY_MS = 15 * 60_000;
/** Frames come every second. A longer silence, as in a hidden tab, is drawn as a gap. */
export const GAP_MS = 5_000;
const EVENTS_KEPT = 200;
/** Two routers notice the same change within this time of each other. */
const SAME_EVENT_MS = 10_000;
const READ_OPERATIONS = ['get', 'scan'];

/** The figures of one frame. All are null where the figures are unknown. */
export interface Point {
  readonly time: number;
  readonly reads: number | null;
  readonly writes: number | null;
  readonly errors: number | null;
  readonly p50Ms: number | null;
  readonly p99Ms: number | null;
  readonly p999Ms: number | null;
}

/** The operations per second of each partition in one frame. */
export interface HeatColumn {
  readonly time: number;
  readonly reads: Float32Array;
  readonly writes: Float32Array;
}

export interface History {
  /** The latest frame. */
  readonly frame: LiveFrame | null;
  readonly points: readonly Point[];
  readonly heat: readonly HeatColumn[];
  /** The oldest event comes first. */
  readonly events: readonly ClusterEvent[];
}

export const NO_HISTORY: History = { frame: null, points: [], heat: [], events: [] };
const UNKNOWN = { reads: null, writes: null, errors: null, p50Ms: null, p99Ms: null, p999Ms: null };

function pointsOf({ time, total, operations, error }: LiveFrame, last: Point | undefined): Point[] {
  if (last !== undefined && time <= last.time) return [];
  const gap = last !== undefined && time - last.time > GAP_MS ? [{ time: last.time + 1, ...UNKNOWN }] : [];
  if (total === null) return error === null ? gap : [...gap, { time, ...UNKNOWN }];
  const { perSecond, errorsPerSecond: errors, p50Ms, p99Ms, p999Ms } = total;
  const reads = READ_OPERATIONS.reduce((sum, name) => sum + (operations[name]?.perSecond ?? 0), 0);
  return [...gap, { time, reads, writes: Math.max(0, perSecond - reads), errors, p50Ms, p99Ms, p999Ms }];
}

/**
 * Returns the events that are not known yet. The first frame of a stream repeats the latest events, and may come from
 * another router, which has stamped them with its own ids and times.
 */
function newEvents(
  known: readonly ClusterEvent[],
  events: readonly ClusterEvent[],
  isFirst: boolean,
): ClusterEvent[] {
  const unmatched = new Set(known);
  return events.filter((event) => {
    const isSame = ({ id, time }: ClusterEvent) => id === event.id && time === event.time;
    const isAlike = ({ kind, subject, message, time }: ClusterEvent) =>
      kind === event.kind &&
      subject === event.subject &&
      message === event.message &&
      Math.abs(time - event.time) <= SAME_EVENT_MS;
    const twin = known.find(isSame) ?? (isFirst ? [...unmatched].find(isAlike) : undefined);
    if (twin) unmatched.delete(twin);
    return twin === undefined;
  });
}

/** Returns the history with one more frame, and without what has become too old. `isFirst` marks a stream's first frame. */
export function addFrame(history: History, frame: LiveFrame, isFirst: boolean): History {
  const { time, partitionRates: rates } = frame;
  const isRecent = (item: { time: number }) => item.time > time - HISTORY_MS;
  const column = rates && {
    time,
    reads: Float32Array.from(rates.reads),
    writes: Float32Array.from(rates.writes),
  };
  return {
    frame,
    points: [...history.points.filter(isRecent), ...pointsOf(frame, history.points.at(-1))],
    heat: [...history.heat.filter(isRecent), ...(column ? [column] : [])],
    events: [...history.events, ...newEvents(history.events, frame.events, isFirst)].slice(-EVENTS_KEPT),
  };
}
