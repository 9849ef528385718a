/** The conversion of the `--s3-*` flags. */
import { Command } from 'commander';
import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import { TestCertificate } from '../../../test/support/test-ca.ts';
import type { S3Options } from '../../backup/targets/index.ts';
import { s3OptionsOf, withS3 } from './target-options.ts';

const parse = (...args: string[]): S3Options =>
  s3OptionsOf(withS3(new Command()).exitOverride().parse(args, { from: 'user' }).opts());

beforeEach(() => void vi.stubEnv('AWS_CA_BUNDLE', undefined));
afterEach(() => void vi.unstubAllEnvs());

it('leaves everything to the environment by default, and allows no metadata service', () => {
  expect(parse()).toStrictEqual({});
});

it('converts every flag', async () => {
  const { cert } = await TestCertificate.root();
  const flags =
    '--s3-endpoint https://s3.test --s3-region r --s3-addressing virtual --s3-profile p --s3-timeout 2m';
  expect(
    parse(...flags.split(' '), '--s3-credentials-file', 'f', '--s3-instance-credentials', `--s3-ca=${cert}`),
  ).toEqual({
    endpoint: 'https://s3.test',
    region: 'r',
    pathStyle: false,
    profile: 'p',
    timeoutMs: 120_000,
    credentialsFile: 'f',
    instanceCredentials: true,
    ca: cert,
  });
});

it('names a CA file that cannot be read', () => {
  vi.stubEnv('AWS_CA_BUNDLE', 'missing.crt');
  expect(() => parse()).toThrow('the S3 CA missing.crt cannot be read: ENOENT');
});
