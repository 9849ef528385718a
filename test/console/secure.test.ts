/** Tests the console of a secure cluster: the link of `up`, logins, and each user's view. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { Page } from 'playwright-core';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { certificateFiles } from '../../src/disk/certificate-files.ts';
import { KEY_SET, signToken } from '../support/identity-provider.ts';
import { cleanUp, startUp, type UpCluster } from '../support/up-cluster.ts';
import {
  button,
  card,
  expectAccessible,
  expectFocus,
  expectNoMarkup,
  expectText,
  MARKUP,
  openConsole,
  PAGE_TITLES,
  useChromium,
} from './browser.ts';
import { tourWhileNodeIsKilled } from './tour.ts';

const PASSWORD = 'correct horse é';
const ISSUER = 'https://login.example.com';
let up: UpCluster;

async function ringkeep(args: readonly string[], input = ''): Promise<string> {
  const { ca, cert, key } = certificateFiles(join(up.ready.data, 'certs'), 'user', 'admin');
  const { status, stdout, stderr } = await up.run(
    [...args, '--tls-ca', ca, '--tls-cert', cert, '--tls-key', key],
    input,
  );
  expect(status, stderr).toBe(0);
  return stdout.trim();
}

async function signInWithToken(token: string): Promise<Page> {
  const page = await openConsole(up.ready.http!);
  await page.getByRole('radio', { name: 'With a token' }).check();
  await page.getByLabel('Token', { exact: true }).fill(token);
  await button(page, 'Sign in').click();
  await page.getByRole('navigation').waitFor();
  return page;
}

const storageOf = (page: Page) =>
  page.evaluate<string>('JSON.stringify([sessionStorage, localStorage, document.cookie])');
const savedToken = (page: Page) =>
  page.evaluate<string>("JSON.parse(sessionStorage['ringkeep.token']).token");
const statusWith = async (page: Page, token: string) =>
  (
    await page.request.get(`${up.ready.http}/v1/whoami`, { headers: { authorization: `Bearer ${token}` } })
  ).status();

useChromium();
afterAll(cleanUp);
beforeAll(async () => {
  up = await startUp(['--ephemeral', '--secure']);
  await ringkeep(['role', 'add', 'shop']);
  await ringkeep(['role', 'allow', 'shop', 'read,write', '--keyspace', 'shop', '--prefix', 'cart:']);
  await ringkeep(['user', 'add', 'ada', '--role', 'shop', '--password-file', '-'], PASSWORD);
  for (const key of ['cart:1', 'secret:1']) await ringkeep(['put', key, '1', '--keyspace', 'shop']);
});

it('signs a user in with a password, shows only her prefix, and revokes her token when she signs out', async () => {
  const page = await openConsole(up.ready.http!);
  const refused: string[] = [];
  page.on('response', (response) => response.status() === 403 && refused.push(response.url()));
  await expectFocus(page.getByLabel('User'));
  await page.getByLabel('User').fill('ada');
  await page.getByLabel('Password', { exact: true }).fill('wrong password');
  await page.keyboard.press('Enter');
  await expectText(page.getByRole('alert'), /password/);
  await expectAccessible(page);
  await page.getByLabel('Password', { exact: true }).fill(PASSWORD);
  await page.keyboard.press('Enter');
  await page.getByRole('link', { name: 'cart:1' }).waitFor();
  expect(await page.getByRole('navigation').getByRole('link').allInnerTexts()).toEqual(['Keys']);
  expect(await button(page, 'Watch').count()).toBe(0);
  expect(await storageOf(page)).not.toContain('horse');

  await page.getByLabel('Prefix').fill('secret');
  await page.keyboard.press('Enter');
  await page.getByRole('link', { name: 'Folder cart:' }).waitFor();
  await page.goto(`${up.ready.http}/#/cluster`);
  await page.reload();
  await page.getByRole('heading', { name: 'No such page' }).waitFor();
  expect(refused).toEqual([]);

  const token = await savedToken(page);
  await button(page, 'Sign out').click();
  await page.getByRole('heading', { name: 'Sign in' }).waitFor();
  expect([await storageOf(page), await statusWith(page, token)]).toEqual(['[{},{},""]', 401]);
});

it('leaves a pasted token valid when its user signs out', async () => {
  const token = await ringkeep(['token', 'create', 'ada']);
  const page = await signInWithToken(token);
  await button(page, 'Sign out').click();
  await page.getByRole('heading', { name: 'Sign in' }).waitFor();
  expect(await statusWith(page, token)).toBe(200);
});

it('returns to the login when the token expires', async () => {
  const token = await ringkeep(['token', 'create', 'ada', '--ttl', '1h']);
  const page = await signInWithToken(token);
  await page.clock.install();
  await page.reload();
  await page.getByRole('link', { name: 'cart:1' }).waitFor();
  await page.clock.fastForward('01:01:00');
  await expectText(page.getByRole('alert'), 'expired or was revoked');
  expect(await storageOf(page)).not.toContain(token);
});

it('returns to the login when the token is revoked under an open page', async () => {
  const page = await openConsole(up.link);
  await expectText(card(page, 'Health'), 'Healthy');
  const headers = { authorization: `Bearer ${await savedToken(page)}` };
  await page.request.post(`${up.ready.http}/v1/logout`, { headers });
  await expectText(page.getByRole('alert'), 'expired or was revoked');
  expect(await storageOf(page)).toBe('[{},{},""]');
});

it("shows the name of a provider's user as text", async () => {
  const keys = join(up.ready.data, 'jwks.json');
  writeFileSync(keys, KEY_SET.body!);
  await ringkeep([
    'provider',
    'set',
    'sso',
    '--issuer',
    ISSUER,
    '--audience',
    'ringkeep',
    '--jwks-file',
    keys,
    '--group',
    'staff=shop',
  ]);
  const page = await signInWithToken(
    await signToken({ iss: ISSUER, aud: 'ringkeep', sub: MARKUP, groups: ['staff'] }),
  );
  await expectText(page.getByRole('banner'), `sso:${MARKUP}`);
  // The cluster's refusal names the user too.
  await page.goto(`${up.ready.http}/#/keys?keyspace=shop&key=secret:1`);
  await expectText(card(page, 'Selected key'), MARKUP);
  await expectNoMarkup(page);
  await expectAccessible(page);
});

it('refuses an old link, and takes a valid one in a tab that is already open', async () => {
  const page = await openConsole(`${up.ready.http}/#token=outdated`);
  await expectText(page.getByRole('alert'), 'no longer valid');
  await page.evaluate(`location.hash = ${JSON.stringify(new URL(up.link).hash)}`);
  await expectText(page.getByRole('banner'), 'admin');
  expect(page.url()).not.toContain('token');
  expect(await page.evaluate("navigation.entries().some(({ url }) => url.includes('token'))")).toBe(false);
  expect(await page.getByRole('navigation').getByRole('link').allInnerTexts()).toEqual(PAGE_TITLES);
});

it('shows the administrator every page while a node is killed', async () => {
  await tourWhileNodeIsKilled(await openConsole(up.link));
});
