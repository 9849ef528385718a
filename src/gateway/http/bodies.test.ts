import { expect, it } from 'vitest';
import { BodyBudget, parseJsonBody } from './bodies.ts';

it('gives a user half of the budget, and everybody together all of it', () => {
  const budget = new BodyBudget(100);
  const release = budget.reserve('ada', 50);
  expect(() => budget.reserve('ada', 1)).toThrow('OVERLOADED');
  budget.reserve('bob', 50);
  expect(() => budget.reserve('eve', 1)).toThrow('OVERLOADED');
  release();
  budget.reserve('ada', 50);
  new BodyBudget(100).reserve('', 100);
});

it('lets a watch wait for room, until it is aborted', async () => {
  const budget = new BodyBudget(100);
  const release = budget.reserve('', 100);
  const waiting = budget.reserveWhenFree('', 100, new AbortController().signal);
  expect(await budget.reserveWhenFree('', 1, AbortSignal.timeout(10))).toBeNull();
  release();
  await waiting;
  expect(() => budget.reserve('', 1)).toThrow('OVERLOADED');
});

it('does not quote invalid JSON, which may hold a password', () => {
  expect(() => parseJsonBody('{"password":hunter2}')).toThrow(
    expect.objectContaining({ detail: expect.not.stringContaining('hunter') }),
  );
});
