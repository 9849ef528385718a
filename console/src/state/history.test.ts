import { expect, it } from 'vitest';
import type { ClusterEvent, LiveFrame } from '../api/types.ts';
import { addFrame, HISTORY_MS, NO_HISTORY } from './history.ts';

const rates = (perSecond: number) => ({
  perSecond,
  errorsPerSecond: 0,
  meanMs: 1,
  p50Ms: 1,
  p99Ms: 2,
  p999Ms: 3,
});
const event = (id: number): ClusterEvent => ({
  id,
  time: id,
  kind: 'node_down',
  severity: 'warning',
  subject: 'n1',
  message: '',
  partitionCount: 0,
});
const frame = (time: number, more: Partial<LiveFrame> = {}): LiveFrame => ({
  time,
  error: null,
  health: 'healthy',
  problems: [],
  partitionCount: 1,
  routers: [],
  nodes: [],
  events: [],
  total: rates(10),
  operations: { get: rates(7), put: rates(3) },
  partitionRates: { reads: [7], writes: [3] },
  ...more,
});
const historyOf = (...frames: LiveFrame[]) =>
  frames.reduce((history, next) => addFrame(history, next, false), NO_HISTORY);

it('leaves a gap for a silence and for an error, but not for a quick reconnection', () => {
  const { points } = historyOf(
    frame(0),
    frame(500, { total: null }),
    frame(1_500),
    frame(60_000),
    frame(61_000, { total: null, error: 'down' }),
  );
  expect(points.map(({ reads, writes }) => reads && [reads, writes])).toEqual([
    [7, 3],
    [7, 3],
    null,
    [7, 3],
    null,
  ]);
});

it('forgets old figures, and repeats no event after a reconnection', () => {
  const { heat, events } = historyOf(
    frame(0, { events: [event(1)] }),
    frame(HISTORY_MS + 1, { events: [event(1), event(2)] }),
  );
  expect([heat.length, events.map(({ id }) => id)]).toEqual([1, [1, 2]]);
});

it("drops another router's copy of an event, but no event that has happened again", () => {
  const history = historyOf(frame(0, { events: [event(1)] }));
  const idsAfter = (events: ClusterEvent[], isFirst: boolean) =>
    addFrame(history, frame(1, { events }), isFirst).events.map(({ id }) => id);
  expect(idsAfter([{ ...event(5), subject: 'n2' }, event(700), event(900)], true)).toEqual([1, 5, 900]);
  expect(idsAfter([event(60_000)], true)).toEqual([1, 60_000]);
  expect(idsAfter([event(700)], false)).toEqual([1, 700]);
});
