import { afterEach, expect, it, vi } from 'vitest';
import { type AccessOptions, credentialsOf } from './credentials.ts';

const sent = (url: string, options: AccessOptions = {}) => credentialsOf(url, options)?.authorization?.();
const basic = (text: string): string => `Basic ${Buffer.from(text).toString('base64')}`;

afterEach(() => void vi.unstubAllEnvs());

it('prefers options to the URL, and the URL to the environment, which plaintext connections ignore', async () => {
  vi.stubEnv('RINGKEEP_USERNAME', 'eve');
  vi.stubEnv('RINGKEEP_PASSWORD', 'pässword');
  expect(await sent('ringkeeps://h:1')).toBe(basic('eve:pässword'));
  vi.stubEnv('RINGKEEP_TOKEN', 'from-file\r\n');
  expect(await sent('ringkeeps://h:1')).toBe('Bearer from-file');
  expect(await sent('ringkeeps://ada:p%40s:s@h:1,i:2')).toBe(basic('ada:p@s:s'));
  expect(await sent('ringkeeps://a@h:1', { token: async () => 'fresh' })).toBe('Bearer fresh');
  vi.stubEnv('RINGKEEP_CA', 'nowhere.crt');
  expect(credentialsOf('ringkeep://h:1', {})).toBeNull();
  expect(() => credentialsOf('ringkeeps://h:1', {})).toThrow(
    /RINGKEEP_CA nowhere.crt cannot be read: ENOENT/,
  );
});

it.each<[string, AccessOptions, RegExp]>([
  ['ringkeep://h:1', { token: 't' }, /credentials require TLS/],
  ['ringkeep://ada:correct horse@h:1', {}, /"ringkeep:\/\/\*\*\*@h:1": credentials are sent only over TLS/],
  ['ada:hunter2@h:1', {}, /"\*\*\*@h:1"/],
  ['ringkeeps://ada:hunter2?@h:1', {}, /"ringkeeps:\/\/\*\*\*@h:1"/],
  ['ringkeeps://h:1', { tls: false }, /remove `tls: false`/],
  ['ringkeeps://h:1', { token: 't', password: 'p' }, /not both/],
  ['ringkeeps://h:1', { username: 'ada' }, /must both be set/],
  ['ringkeeps://h:1', { tls: { ca: './ca.crt' } }, /not its path/],
  ['ringkeeps://h:1', { tls: { rejectUnauthorized: false } as never }, /rejectUnauthorized/],
])('refuses %s with %j', (url, options, cause) => {
  expect(() => credentialsOf(url, options)).toThrow(cause);
});

it('calls a token function again after it has returned no token', async () => {
  const token = () => Promise.reject(new Error('the provider is away'));
  await expect(sent('ringkeeps://h:1', { token })).rejects.toMatchObject({
    code: 'UNAVAILABLE',
    outcome: 'not_applied',
  });
});
