import { expect, it } from 'vitest';
import { ReplyBudget } from './reply-budget.ts';

const MIB = 1024 * 1024;

/** Starts reads until it may not. */
function fill(budget: ReplyBudget, unread = 0, period = 0): number {
  let count = 0;
  while (count < 100_000 && budget.mayStart(unread, period)) {
    budget.reserve(period);
    count += 1;
  }
  return count;
}

it('starts with a cautious estimate, and adapts it to the actual size of answers', () => {
  const budget = new ReplyBudget(8 * MIB);
  expect(fill(budget)).toBe(32);
  for (let n = 0; n < 8; n += 1) budget.release(null, 0);
  expect(fill(budget)).toBe(8);
  for (let n = 0; n < 32; n += 1) budget.release(100, 0);
  const more = fill(budget);
  expect(more).toBeGreaterThan(1_000);
  for (let n = 0; n < more; n += 1) budget.release(MIB, 0);
  expect(fill(budget)).toBe(8);
});

it('starts nothing for a client that leaves its answers unread', () => {
  const budget = new ReplyBudget(8 * MIB);
  for (let n = 0; n < 100; n += 1) {
    budget.reserve(0);
    budget.release(MIB, 0);
  }
  expect(fill(budget, 5 * MIB)).toBe(3);
  for (let n = 0; n < 3; n += 1) budget.release(MIB, 0);
  expect(fill(budget, 8 * MIB)).toBe(0);
});

it('always lets a stream start a read if its answers are being read', () => {
  const budget = new ReplyBudget(1 * MIB);
  for (let n = 0; n < 50; n += 1) {
    expect(budget.mayStart(0, 0)).toBe(true);
    budget.reserve(0);
    budget.release(8 * MIB, 0);
  }
  expect(fill(budget)).toBe(1);
  expect(fill(budget, 0, 2)).toBe(1);
});

it('is not used up by reads that wait, and starts more of them in each round', () => {
  const budget = new ReplyBudget(8 * MIB);
  expect([0, 1, 2, 3, 4].map((period) => fill(budget, 0, period))).toEqual([32, 0, 128, 0, 512]);
  for (let n = 0; n < 32; n += 1) budget.release(null, 0);
  expect(fill(budget, 0, 4)).toBe(0);
});

it('keeps the estimate of large replies while reads are slow', () => {
  const budget = new ReplyBudget(8 * MIB);
  for (let n = 0; n < 100; n += 1) {
    budget.reserve(0);
    budget.release(MIB, 0);
  }
  expect([0, 2, 4].map((period) => fill(budget, 0, period))).toEqual([8, 8, 8]);
});

it('stops raising the number of reads in a round while no reply has shown their size', () => {
  const budget = new ReplyBudget(8 * MIB);
  expect([0, 2, 4, 6, 8].map((period) => fill(budget, 0, period))).toEqual([32, 128, 512, 512, 512]);
});
