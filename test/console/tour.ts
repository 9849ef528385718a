/** Visits every page of a cluster of `ringkeep up` while one of its nodes is killed. */
import type { Page } from 'playwright-core';
import { expect } from 'vitest';
import { button, card, expectAccessible, expectText, goTo } from './browser.ts';

/** Kills n2 under load. Each page is first read while n2 is down, and is checked with axe afterwards. */
export async function tourWhileNodeIsKilled(page: Page): Promise<void> {
  // The longest outage that `up` allows, so that a slow machine also gets through all pages.
  await page.route('**/playground/kill', (route) =>
    route.continue({ postData: JSON.stringify({ ...route.request().postDataJSON(), durationMs: 60_000 }) }),
  );
  await goTo(page, 'Playground');
  await page.getByRole('radio', { name: '50/s' }).check();
  await button(page, 'Start a load').click();
  const check = card(page, 'Check for lost writes');
  await expectText(check, /Acknowledged\s+[1-9]/);
  await button(page, 'Kill n2').click();
  await expectText(card(page, 'Break a node'), /n2\s+killed/);
  await expectText(card(page, 'What happened'), /got a leader[\s\S]*You killed n2/);
  await page.getByRole('img', { name: /of which 0 wait for a leader/ }).waitFor();

  await goTo(page, 'Overview');
  await expectText(card(page, 'Health'), /Degraded[\s\S]*n2 .*is down/);
  await expectText(card(page, 'Events'), /n2/);
  await expectText(card(page, 'Throughput'), /Writes\s+[1-9]/);
  await expectText(card(page, 'Latency'), /p99\s+\d/);
  await goTo(page, 'Cluster');
  await expectText(card(page, 'Nodes').getByRole('row', { name: /^n2/ }), /down/);
  await expectText(card(page, 'Partitions'), 'n2 (down)');
  await expectText(card(page, 'Routers'), 'controller');
  await goTo(page, 'Hot spots');
  await page.getByRole('application', { name: /Heat map/ }).waitFor();
  await expectText(card(page, 'Busiest partitions'), /Partition \d/);
  await goTo(page, 'Keys');
  await page.getByLabel('Keyspace').selectOption('ringkeep-playground');
  await page.getByRole('link', { name: /^Folder load-/ }).click();
  await page
    .getByRole('link', { name: /^load-/ })
    .first()
    .click();
  await expectText(card(page, 'Selected key'), /Version\s+\d/);

  await expectAccessible(page);
  for (const title of ['Overview', 'Cluster', 'Hot spots', 'Playground']) {
    await goTo(page, title);
    await expectAccessible(page);
  }

  await button(page, 'Stop the load').click();
  await expectText(check, /Missing writes\s+0\s+Every acknowledged write was found/);
  const [, acknowledged, readBack] = /Acknowledged\s+(\S+)[\s\S]*Read back\s+(\S+)/.exec(
    (await check.allInnerTexts()).join(),
  )!;
  expect(readBack).toBe(acknowledged);
}
