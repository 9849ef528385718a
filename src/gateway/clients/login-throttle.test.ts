import { expect, it } from 'vitest';
import { RingkeepError } from '../../common/errors.ts';
import { GATEWAY_LOGINS_WAITING_MAX } from '../../common/limits.ts';
import { LoginThrottle } from './login-throttle.ts';

const basic = (user: string) => `Basic ${btoa(`${user}:password`)}`;
const wrong = () => Promise.reject(new RingkeepError('UNAUTHENTICATED', 'wrong'));
const right = () => Promise.resolve('ok');

function setUp() {
  const clock = { now: 0 };
  const throttle = new LoginThrottle(() => clock.now);
  const logIn = async (
    address: string,
    authorization: string,
    verify: () => Promise<string>,
  ): Promise<string> => {
    try {
      throttle.check(address, authorization);
      return await throttle.run(address, authorization, verify);
    } catch (error) {
      return (error as RingkeepError).code;
    }
  };
  return { clock, throttle, logIn };
}

it('refuses even the right password after five wrong ones, but only for that user and network', async () => {
  const { clock, logIn } = setUp();
  for (let guess = 0; guess < 5; guess++)
    expect(await logIn(`2001:db8::${guess}`, basic('ada'), wrong)).toBe('UNAUTHENTICATED');
  expect(await logIn('2001:db8::99', basic('ada'), right)).toBe('RATE_LIMITED');
  expect(await logIn('2001:db8::1', basic('bob'), right)).toBe('ok');
  expect(await logIn('2001:db8::1', 'Bearer token', right)).toBe('ok');
  expect(await logIn('2001:db8:1::1', basic('ada'), right)).toBe('ok');
  clock.now += 10_000;
  for (let login = 0; login < 200; login++)
    expect(await logIn('2001:db8::1', basic('ada'), right)).toBe('ok');
});

it('limits guesses over many user names, and still counts the refused ones', async () => {
  const { throttle, logIn } = setUp();
  for (let guess = 0; guess < 100; guess++)
    expect(await logIn('192.0.2.1', basic(`user${guess}`), wrong)).toBe('UNAUTHENTICATED');
  // A pooled password passes, since it needs only this check.
  throttle.check('192.0.2.1', basic('ada'));
  for (let guess = 0; guess < 5; guess++)
    expect(await logIn('192.0.2.1', basic('ada'), wrong)).toBe('RATE_LIMITED');
  expect(() => throttle.check('192.0.2.1', basic('ada'))).toThrow('RATE_LIMITED');
});

it('verifies one credential of an address at a time, and does not make other addresses wait', async () => {
  const { logIn } = setUp();
  let started = 0;
  const hang = () => new Promise<string>(() => void started++);
  for (let login = 0; login < GATEWAY_LOGINS_WAITING_MAX; login++)
    void logIn('192.0.2.1', `Bearer ${login}`, hang);
  expect([
    await logIn('192.0.2.1', 'Bearer one-more', right),
    await logIn('192.0.2.2', 'Bearer other', right),
    started,
  ]).toEqual(['OVERLOADED', 'ok', 1]);
});
