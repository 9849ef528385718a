import { expect, it } from 'vitest';
import { RingkeepError } from '../../common/errors.ts';
import { GATEWAY_LOGINS_WAITING_MAX } from '../../common/limits.ts';
import { type Guess, LoginThrottle } from './login-throttle.ts';

const password = (user: string, isUserPooled = false): Guess => ({ user, isUserPooled });
const wrong = () => Promise.reject(new RingkeepError('UNAUTHENTICATED', 'wrong'));
const right = () => Promise.resolve('ok');

function setUp() {
  const clock = { now: 0 };
  const throttle = new LoginThrottle(() => clock.now);
  const logIn = async (
    address: string,
    guess: Guess | null,
    verify: () => Promise<string>,
  ): Promise<string> => {
    try {
      if (guess !== null) throttle.check(address, guess.user);
      return await throttle.run(address, guess, verify);
    } catch (error) {
      return (error as RingkeepError).code;
    }
  };
  return { clock, throttle, logIn };
}

it('refuses even the right password after five wrong ones, but only for that user and network', async () => {
  const { clock, logIn } = setUp();
  for (let guess = 0; guess < 5; guess++)
    expect(await logIn(`2001:db8::${guess}`, password('ada'), wrong)).toBe('UNAUTHENTICATED');
  expect(await logIn('2001:db8::99', password('ada'), right)).toBe('RATE_LIMITED');
  expect(await logIn('2001:db8::1', password('bob'), right)).toBe('ok');
  expect(await logIn('2001:db8::1', null, right)).toBe('ok');
  expect(await logIn('2001:db8:1::1', password('ada'), right)).toBe('ok');
  clock.now += 10_000;
  for (let login = 0; login < 200; login++)
    expect(await logIn('2001:db8::1', password('ada'), right)).toBe('ok');
});

it('limits guesses over many user names, and still counts the refused ones against a pooled password', async () => {
  const { throttle, logIn } = setUp();
  for (let guess = 0; guess < 100; guess++)
    expect(await logIn('192.0.2.1', password(`user${guess}`), wrong)).toBe('UNAUTHENTICATED');
  // A pooled password passes, since it needs only this check.
  throttle.check('192.0.2.1', 'ada');
  for (let guess = 0; guess < 5; guess++)
    expect(await logIn('192.0.2.1', password('ada', true), wrong)).toBe('RATE_LIMITED');
  // Further refused guesses neither reset a budget nor lock out their users.
  for (let guess = 0; guess < 20_000; guess++)
    await logIn('192.0.2.1', password(guess < 9 ? 'bob' : `other${guess}`), wrong);
  expect(() => throttle.check('192.0.2.1', 'ada')).toThrow('RATE_LIMITED');
  expect(await logIn('192.0.2.1', password('eve'), right)).toBe('RATE_LIMITED');
  throttle.check('192.0.2.1', 'bob');
});

it('verifies one credential of an address at a time, and does not make other addresses wait', async () => {
  const { logIn } = setUp();
  let started = 0;
  const hang = () => new Promise<string>(() => void started++);
  for (let login = 0; login < GATEWAY_LOGINS_WAITING_MAX; login++) void logIn('192.0.2.1', null, hang);
  expect([await logIn('192.0.2.1', null, right), await logIn('192.0.2.2', null, right), started]).toEqual([
    'OVERLOADED',
    'ok',
    1,
  ]);
});

it('does not count an outage as wrong passwords', async () => {
  const { logIn } = setUp();
  const down = () => Promise.reject(new RingkeepError('UNAVAILABLE', 'no router answers'));
  for (let login = 0; login < 200; login++)
    expect(await logIn('192.0.2.1', password('ada'), down)).toBe('UNAVAILABLE');
});
