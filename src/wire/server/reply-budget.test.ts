import { expect, it } from 'vitest';
import { ReplyBudget } from './reply-budget.ts';

const MIB = 1024 * 1024;

/** Starts reads until it may not. */
function fill(budget: ReplyBudget, unread = 0): number {
  let count = 0;
  while (count < 100_000 && budget.mayStart(unread)) {
    budget.reserve();
    count += 1;
  }
  return count;
}

it('starts with a cautious estimate, and adapts it to the actual size of answers', () => {
  const budget = new ReplyBudget(8 * MIB);
  expect(fill(budget)).toBe(32);
  for (let n = 0; n < 8; n += 1) budget.release(null);
  expect(fill(budget)).toBe(8);
  for (let n = 0; n < 32; n += 1) budget.release(100);
  const more = fill(budget);
  expect(more).toBeGreaterThan(1_000);
  for (let n = 0; n < more; n += 1) budget.release(MIB);
  expect(fill(budget)).toBe(8);
});

it('starts nothing for a client that leaves its answers unread', () => {
  const budget = new ReplyBudget(8 * MIB);
  for (let n = 0; n < 100; n += 1) {
    budget.reserve();
    budget.release(MIB);
  }
  expect(fill(budget, 5 * MIB)).toBe(3);
  for (let n = 0; n < 3; n += 1) budget.release(MIB);
  expect(fill(budget, 8 * MIB)).toBe(0);
});

it('always lets a stream start a read if its answers are being read', () => {
  const budget = new ReplyBudget(1 * MIB);
  for (let n = 0; n < 50; n += 1) {
    expect(budget.mayStart(0)).toBe(true);
    budget.reserve();
    budget.release(8 * MIB);
  }
  expect(fill(budget)).toBe(1);
  budget.clear();
  expect(fill(budget)).toBe(1);
});
