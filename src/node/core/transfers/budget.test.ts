import { expect, it } from 'vitest';
import { isMove, TransferBudget } from './budget.ts';

const [X, Y, Z] = [{}, {}, {}];

/** Sends all that is let through for so long, in chunks as they should be; returns the bytes. */
function sendAll(
  budget: TransferBudget,
  from: number,
  ms: number,
  rate: number,
  tookMs?: (now: number) => number,
): number {
  const before = budget.sentBytes;
  for (let now = from; now < from + ms; now += 20) {
    if (tookMs) budget.recordLatency(tookMs(now));
    budget.refill(now, rate);
    const chunk = budget.chunkBytes(true);
    while (budget.reserveSend(chunk, true, X)) budget.sentBytes += chunk;
  }
  return budget.sentBytes - before;
}

it('allows a burst of a quarter of a second, and then the configured rate', () => {
  const budget = new TransferBudget(1_000_000, 100);
  sendAll(budget, 1_000, 6_000, 16_000);
  // A pause is not made up for.
  budget.refill(17_000, 16_000);
  expect(sendAll(budget, 17_000, 1, 16_000)).toBe(4_000);
  sendAll(budget, 17_020, 4_980, 16_000);
  const sent = sendAll(budget, 22_000, 10_000, 16_000);
  expect(sent).toBeGreaterThanOrEqual(159_000);
  expect(sent).toBeLessThanOrEqual(164_100);
});

it('slows down when clients wait, with smaller chunks, down to two full chunks a second', () => {
  const budget = new TransferBudget(1_000_000, 1_600);
  sendAll(budget, 1_000, 10_000, 1_000_000);
  expect([budget.moveLimit, budget.chunkBytes(true)]).toEqual([1_000_000, 1_600]);
  const everLonger = (now: number) => 2 ** (now / 200);
  sendAll(budget, 11_000, 10_000, 50_000, everLonger);
  expect([budget.moveLimit, budget.chunkBytes(true)]).toEqual([3_200, 100]);
  const sent = sendAll(budget, 21_000, 10_000, 50_000, everLonger);
  expect(sent).toBeGreaterThan(31_000);
  expect(sent).toBeLessThan(34_000);
  // Lost replicas must still be replaced.
  expect(budget.chunkBytes(false)).toBe(1_600);
  expect([1, 2, 3].map(() => budget.reserveSend(80_000, false, X))).toEqual([true, true, true]);
});

it('keeps separate budgets for urgent transfers and for each direction of moves', () => {
  const budget = new TransferBudget(4_000, 500);
  budget.refill(0, 500);
  expect([budget.reserveSend(500, true, X), budget.reserveSend(500, true, X)]).toEqual([true, false]);
  expect([budget.reserveReceive(500, X), budget.reserveReceive(500, X)]).toEqual([true, false]);
  expect([1, 2, 3].map(() => budget.reserveSend(500, false, X))).toEqual([true, true, false]);
});

it('applies a move rate above its own to urgent transfers too', () => {
  const budget = new TransferBudget(1_000, 100);
  budget.refill(0, 5_000);
  budget.refill(10_000, 5_000);
  for (const moves of [true, false]) {
    let sent = 0;
    while (budget.reserveSend(100, moves, X)) sent += 100;
    expect(sent).toBe(1_200);
  }
});

it('eventually allows a chunk that exceeds one second of budget', () => {
  const budget = new TransferBudget(1_000_000, 1_000);
  budget.refill(0, 100);
  expect(budget.reserveReceive(1_000, X)).toBe(true);
  budget.refill(9_900, 100);
  expect(budget.reserveReceive(1_000, X)).toBe(false);
  budget.refill(10_000, 100);
  expect(budget.reserveReceive(1_000, X)).toBe(true);
});

it('serves waiting transfers in turn, whichever asks first', () => {
  const budget = new TransferBudget(1_000_000, 1_000);
  const served = new Map([X, Y, Z].map((who) => [who, 0]));
  for (let now = 20; now <= 60_000; now += 20) {
    budget.refill(now, 1_000);
    for (const who of served.keys())
      if (budget.reserveSend(1_000, true, who)) served.set(who, served.get(who)! + 1);
  }
  const counts = [...served.values()];
  expect(Math.min(...counts)).toBeGreaterThanOrEqual(19);
  expect(Math.max(...counts) - Math.min(...counts)).toBeLessThanOrEqual(1);
});

it('makes no transfer wait behind one that has ended, nor if the budget suffices for all', () => {
  const budget = new TransferBudget(1_000_000, 1_000);
  budget.refill(0, 1_000);
  expect([budget.reserveReceive(1_000, X), budget.reserveReceive(1_000, Y)]).toEqual([true, false]);
  budget.refill(1_000, 1_000);
  // It is the turn of Y, which asks no more.
  expect(budget.reserveReceive(1_000, X)).toBe(false);
  budget.refill(2_001, 1_000);
  expect(budget.reserveReceive(1_000, X)).toBe(true);
  budget.refill(3_001, 12_000);
  expect(budget.reserveReceive(600, Y)).toBe(true);
  expect(budget.reserveReceive(400, X)).toBe(true);
});

it('counts the bytes that were actually sent and received', () => {
  const budget = new TransferBudget(1_000_000, 1_000);
  budget.refill(0, 1_000);
  expect(budget.reserveSend(1_000, true, X)).toBe(true);
  budget.refundSend(900, true);
  expect([budget.reserveSend(900, true, X), budget.reserveSend(1, true, X)]).toEqual([true, false]);
  expect(budget.reserveReceive(1_000, X)).toBe(true);
  budget.refundReceive(-1_000);
  budget.refill(1_500, 1_000);
  expect(budget.reserveReceive(1_000, X)).toBe(false);
  budget.refill(2_000, 1_000);
  expect(budget.reserveReceive(1_000, X)).toBe(true);
});

it('treats a transfer to the node of a voter as a replacement', () => {
  const voters = [{ id: 'a', node: 'n1' }];
  const learners = [
    { id: 'b', node: 'n1' },
    { id: 'c', node: 'n4' },
  ];
  expect(learners.map((learner) => isMove({ voters, learners }, learner))).toEqual([false, true]);
  expect(isMove({ voters, learners: [] }, voters[0]!)).toBe(false);
});
