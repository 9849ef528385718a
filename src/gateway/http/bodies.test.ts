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

it('does not quote invalid JSON, which may hold a password', () => {
  expect(() => parseJsonBody('{"password":hunter2}')).toThrow(
    expect.objectContaining({ detail: expect.not.stringContaining('hunter') }),
  );
});
