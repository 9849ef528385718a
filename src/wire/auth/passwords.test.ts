import { expect, it } from 'vitest';
import { PasswordHasher } from './passwords.ts';

it('reveals nothing about a cached password to a network that has used up its hash budget', async () => {
  const passwords = new PasswordHasher();
  // This hash is cheap to check, and matches no password.
  const cheap = `scrypt$16$1$1$AA$${Buffer.alloc(32).toString('base64url')}`;
  const hash = await passwords.hash('correct horse');
  const check = (host: string, password: string) =>
    passwords.check(host, 'ada', password, hash).catch(({ code }) => code);
  expect(await check('10.0.0.1', 'correct horse')).toBe(true);
  for (let n = 1; n <= 10; n++)
    expect(await passwords.check(`2001:db8::${n}`, `user${n}`, 'guess', cheap)).toBe(false);
  const host = '2001:db8::a:b:c:d';
  expect([await check(host, 'wrong horse'), await check(host, 'correct horse')]).toEqual([
    'RATE_LIMITED',
    'RATE_LIMITED',
  ]);
  const hers = check('2001:db8:0:1::1', 'correct horse');
  expect(await check(host, 'correct horse')).toBe('RATE_LIMITED');
  expect(await hers).toBe(true);
});
