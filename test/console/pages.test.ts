/** The pages about the cluster: hot keys, moves, the keyboard, a hidden tab, and a gateway that goes away. */

import { randomBytes } from 'node:crypto';
import type { Page } from 'playwright-core';
import { describe, expect, it, onTestFinished } from 'vitest';
import { openCluster } from '../support/cluster.ts';
import { runCommand } from '../support/command.ts';
import { masterKeysOf } from '../support/encryption.ts';
import { HttpClient, openGateway } from '../support/gateway.ts';
import { InProcessCluster } from '../support/in-process-cluster.ts';
import { cleanUpAfterEach, startUp } from '../support/up-cluster.ts';
import { soon } from '../support/wait.ts';
import { conflictOnce, FOUR_NODES, keyIn, stallTransaction } from '../support/waiting-transaction.ts';
import {
  button,
  card,
  expectAccessible,
  expectFocus,
  expectNoMarkup,
  expectText,
  goTo,
  MARKUP,
  openConsole,
  PAGE_TITLES,
  PATIENCE,
  useChromium,
} from './browser.ts';

useChromium();

async function start() {
  const cluster = await openCluster();
  const gateway = await openGateway(cluster.url);
  return { cluster, gateway, db: cluster.connect(), page: await openConsole(gateway.url) };
}

/** Makes a call 100 times a second, until the test ends. */
function keepCalling(call: () => Promise<unknown>): void {
  const timer = setInterval(() => call().catch(() => {}), 10);
  onTestFinished(() => clearInterval(timer));
}

/** Headless Chromium has no hidden tabs. */
function setHidden(page: Page, isHidden: boolean): Promise<void> {
  return page.evaluate(`Object.defineProperty(document, 'hidden', { value: ${isHidden}, configurable: true });
    void document.dispatchEvent(new Event('visibilitychange'))`);
}

it('shows which processes of a partly encrypted cluster have no key', async () => {
  const site = new InProcessCluster();
  const masterKeys = masterKeysOf('a');
  await site.router('r1', { masterKeys, initialNodes: 1, replicationFactor: 1 });
  await site.startNodes(['r1'], ['n1'], { masterKeys });
  await site.client('r1').count();
  await site.startNodes(['r1'], ['n2'], { allowUnencrypted: true });
  await site.startNodes(['r1'], ['n3']);
  const page = await openConsole((await openGateway(site.url('r1'))).url);
  await expectText(page.getByRole('main'), /Degraded.*n3 has no master key/s);
  await goTo(page, 'Cluster');
  await expectText(page.getByRole('main'), 'only partly encrypted: n2 has no master key');
  await expectText(card(page, 'Nodes'), /n1.*encrypted.*n2.*not encrypted.*n3.*key missing/s);
  await expectText(card(page, 'Routers'), /r1.*encrypted/s);
  await expectAccessible(page);
});

it('leads from the heat map to the hot key by keyboard, and salts and unsalts it', async () => {
  const { db, page } = await start();
  const keyspace = db.keyspace(MARKUP);
  const { partition } = await keyspace.put(MARKUP, 1);
  keepCalling(() => keyspace.get(MARKUP));
  await goTo(page, 'Hot spots');
  const map = page.getByRole('application', { name: /Heat map/ });
  const announced = card(page, 'Load by partition').getByRole('status');
  // The focus starts at the hottest partition of the latest second.
  await soon(async () => {
    await map.blur();
    await map.focus();
    expect(await announced.textContent()).toMatch(new RegExp(`^Partition ${partition} at .*: [1-9]`));
  }, PATIENCE);
  const [away, back] = partition === 0 ? ['ArrowDown', 'ArrowUp'] : ['ArrowUp', 'ArrowDown'];
  await page.keyboard.press(away);
  await expectText(announced, ': 0 operations per second');
  await page.keyboard.press(back);
  await page.keyboard.press('Enter');
  await button(card(page, `Busiest keys of partition ${partition}`), `Salt ${MARKUP}`).click();
  await expectAccessible(page);
  await button(page, 'Salt the key').click();
  await expectText(card(page, 'Salted keys'), MARKUP);
  expect((await db.admin.hot()).salts).toMatchObject([{ keyspace: MARKUP, partition }]);
  await expectNoMarkup(page);
  await button(page, `Unsalt ${MARKUP}`).click();
  await card(page, 'Salted keys').waitFor({ state: 'detached' });
  expect((await db.admin.hot()).salts).toEqual([]);

  const { width, height } = (await map.boundingBox())!;
  await map.click({ position: { x: width - 2, y: partition === 0 ? height - 2 : 2 } });
  await expectText(card(page, /^Busiest keys of/), 'No hot keys');
});

it('shows a transaction while it waits, and the keys of conflicts', async () => {
  const cluster = await openCluster(FOUR_NODES);
  const db = cluster.connect();
  const page = await openConsole((await openGateway(cluster.url)).url);
  const { waiting, home, participant, key, killed } = await stallTransaction(cluster, db, { prefix: MARKUP });
  const contended = keyIn(participant, 'stock');
  await conflictOnce(db, contended);
  await goTo(page, 'Hot spots');
  const waits = card(page, 'Waiting transactions');
  for (const text of [waiting.id, key, `Partition ${home}, its home no quorum`])
    await expectText(waits, text);
  await expectText(card(page, 'Conflicts of transactions'), contended);
  await expectNoMarkup(page);
  await expectAccessible(page);
  for (const node of killed) await node.restart();
  await waits.waitFor({ state: 'detached' });
});

it('offers to spread the increments of a hot counter', async () => {
  const { db, page } = await start();
  keepCalling(() => db.add('visits'));
  await goTo(page, 'Hot spots');
  await button(page, 'Salt visits').click();
  await expectText(page.getByRole('dialog'), 'All other writes fail');
  await button(page, 'Salt the key').click();
  await card(page, 'Salted keys').getByRole('link', { name: 'visits' }).click();
  await expectText(card(page, 'Selected key'), 'None (salted)');
  expect(await button(page, 'Edit').count()).toBe(0);
});

it('moves the focus to each page, and keeps the history of the charts on one stream', async () => {
  const { db, page } = await start();
  keepCalling(() => db.put('a', 1));
  const chart = page.getByRole('slider', { name: 'Calls per second over time' });
  await expectText(card(page, 'Throughput'), /Writes\s+[1-9]/);
  const streams: string[] = [];
  page.on('request', (request) => request.url().includes('/v1/live') && streams.push(request.url()));
  await page.getByRole('radio', { name: '15 min' }).check();
  const firstSecond = async () => {
    await chart.press('Home');
    return chart.getAttribute('aria-valuetext');
  };
  const first = await firstSecond();
  expect(first).toMatch(/^\d\d:\d\d:\d\d: Errors 0, Reads 0, Writes \d/);
  // A gateway that `up` has not started has no playground.
  expect(await page.getByRole('navigation').getByRole('link').allInnerTexts()).toEqual(
    PAGE_TITLES.slice(0, -1),
  );
  for (const title of ['Cluster', 'Hot spots', 'Keys', 'Overview']) {
    await page.getByRole('navigation').getByRole('link', { name: title }).press('Enter');
    await expectFocus(page.getByRole('heading', { level: 1, name: title }));
    expect(await page.title()).toBe(`${title} · Ringkeep`);
  }
  expect([await firstSecond(), streams]).toEqual([first, []]);
  await button(page, 'Switch to the dark theme').click();
  await page.reload();
  await page.locator('html[data-theme=dark]').waitFor();
});

it('closes its streams and stops its polls in a hidden tab, and then catches up', async () => {
  const { db, page } = await start();
  await page.clock.install();
  await page.reload();
  await expectText(card(page, 'Slow requests'), /slow requests|Took/);
  await expectText(card(page, 'Health'), 'Healthy');
  await Promise.all([
    page.waitForEvent('requestfailed', (request) => request.url().includes('/live')),
    setHidden(page, true),
  ]);
  const sent: string[] = [];
  page.on('request', (request) => sent.push(new URL(request.url()).pathname));
  await page.clock.runFor(60_000);
  await page.evaluate("fetch('healthz').then(() => {})");
  expect(sent).toEqual(['/healthz']);
  await setHidden(page, false);
  await soon(() => expect(sent).toEqual(expect.arrayContaining(['/v1/live', '/v1/slow'])), PATIENCE);

  await goTo(page, 'Keys');
  await button(page, 'Watch').click();
  await expectText(card(page, 'Live changes'), 'watching');
  await db.put('before', 1);
  await expectText(card(page, 'Live changes'), 'before');
  await Promise.all([
    page.waitForEvent('requestfailed', (request) => request.url().includes('/watch')),
    setHidden(page, true),
  ]);
  await db.put('meanwhile', 1);
  await setHidden(page, false);
  await expectText(card(page, 'Live changes'), 'meanwhile');
  expect(await card(page, 'Live changes').getByRole('link').allInnerTexts()).toHaveLength(2);
});

it('says so on every page when the gateway is gone, and recovers by itself', async () => {
  const { cluster, gateway, page } = await start();
  await expectText(card(page, 'Health'), 'Healthy');
  await gateway.stop(0);
  await expectText(card(page, 'Health'), 'Not connected');
  for (const title of ['Cluster', 'Hot spots', 'Keys', 'Overview']) {
    await goTo(page, title);
    await expectText(page.getByRole('main'), /Could not load this\s+The gateway does not answer/);
  }
  await expectAccessible(page);
  await openGateway(cluster.url, { listen: new URL(gateway.url).host });
  await expectText(card(page, 'Health'), 'Healthy');
});

describe('with `ringkeep up`', () => {
  cleanUpAfterEach();

  it('unlocks the playground only with the link, and shows a pause with its slow requests', async () => {
    const up = await startUp(['--ephemeral']);
    const page = await openConsole(`${up.ready.http}/#/playground`);
    await page.getByText('The playground is locked').waitFor();
    await expectAccessible(page);
    await page.getByLabel('Link').fill(`${up.ready.http}/#token=outdated`);
    await button(page, 'Unlock').click();
    await page.getByText('This link is no longer valid').waitFor();
    await page.getByLabel('Link').fill(up.link);
    await button(page, 'Unlock').click();
    await button(page, 'Start a load').click();
    await expectText(card(page, 'Check for lost writes'), /Acknowledged\s+[1-9]/);
    await button(page, 'Pause n1').click();
    await expectFocus(button(page, 'Resume n1'));
    await expectText(card(page, 'What happened'), /got a leader/);
    await expectText(card(page, 'Break a node'), /n1\s+running/);
    await button(page, 'Hang disk of n2').click();
    await expectFocus(button(page, 'Heal disk of n2'));
    await expectText(card(page, 'Break a node'), /n2\s+disk hung/);
    await button(page, 'Heal disk of n2').click();
    await expectText(card(page, 'Break a node'), /n2\s+running/);
    await expectText(card(page, 'Check for lost writes'), /Missing writes\s+0/);
    await goTo(page, 'Overview');
    await expectText(card(page, 'Slow requests'), /put, partition \d+[\s\S]*longest stage/);
  });

  it('shows a split, and then the new partitions', async () => {
    const up = await startUp(['--ephemeral', '--partitions', '2']);
    const page = await openConsole(`${up.ready.http}/#/cluster`);
    const http = new HttpClient(up.ready.http!);
    for (let key = 0; key < 48; key++)
      await http.send('PUT', `/v1/keys/${key}`, { body: randomBytes(500_000) });
    await up.run(['rebalance', '--rate', '1MiB']);
    expect(await up.run(['split', '--yes', '--no-wait'])).toMatchObject({ status: 0 });
    await expectText(card(page, 'Split'), /[23] of 4 partitions/);
    await expectAccessible(page);
    await up.run(['rebalance', '--rate', '256MiB']);
    expect(await up.run(['split', '--partitions', '4'])).toMatchObject({ status: 0 });
    await expectText(card(page, 'Partitions').getByRole('row').nth(4), /^3\s+n\d/);
  });

  it('shows the moves to a new node', async () => {
    const up = await startUp(['--ephemeral']);
    const page = await openConsole(`${up.ready.http}/#/cluster`);
    await expectText(card(page, 'Moves'), 'No replica is moving');
    const http = new HttpClient(up.ready.http!);
    for (let key = 0; key < 96; key++)
      await http.send('PUT', `/v1/keys/${key}`, { body: randomBytes(500_000) });
    // At this rate, the moves would take over half a minute.
    expect(await up.run(['rebalance', '--rate', '1MiB'])).toMatchObject({ status: 0 });
    const scaled = runCommand(['scale', '--nodes', '4', '--data', up.ready.data], { timeoutMs: 300_000 });
    await expectText(
      card(page, 'Moves'),
      /\d of \d+ moves done[\s\S]*n\d to n4\s+[\d.,]+ \w+ of [\d.,]+ \w+/,
    );
    await expectAccessible(page);
    await up.run(['rebalance', '--rate', '256MiB']);
    expect((await scaled).status).toBe(0);
    await expectText(card(page, 'Moves'), /The last plan finished with \d+ moves/);
    await page.getByLabel('Show').selectOption('Led by n4');
    await expectText(card(page, 'Partitions').getByRole('row').nth(1), /^\d+\s+n4/);
  });
});
