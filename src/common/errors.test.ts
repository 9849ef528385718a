import { describe, expect, it } from 'vitest';
import { AssertionError, assert, RingkeepError } from './errors.ts';

describe('RingkeepError', () => {
  it('carries code, outcome and details, and repeats the code in its text', () => {
    const cause = new Error('below');
    const details = { retryAfterMs: 5, leader: 'n2', partition: 3, epoch: 4, logTime: 6, cause };
    const error = new RingkeepError('OVERLOADED', 'too much', 'unknown', details);
    expect(error).toMatchObject({
      code: 'OVERLOADED',
      outcome: 'unknown',
      name: 'RingkeepError',
      ...details,
    });
    expect(error.message).toBe('OVERLOADED: too much');
  });

  it('defaults to the outcome not_applied and no cause', () => {
    const error = new RingkeepError('CLOSED', 'over');
    expect(error.outcome).toBe('not_applied');
    expect(error.retryAfterMs).toBeUndefined();
    expect('cause' in error).toBe(false);
  });
});

describe('assert', () => {
  it('throws an AssertionError if the condition is false, and passes otherwise', () => {
    expect(() => assert(1 > 2, 'one is less than two')).toThrow(AssertionError);
    expect(() => assert(1 > 2, 'one is less than two')).toThrow('assertion failed: one is less than two');
    expect(() => assert(2 > 1, 'two is more than one')).not.toThrow();
  });
});
