/** The page Queues: depth and lag, and the dead letters of queues and consumer groups. */
import { expect, it } from 'vitest';
import { openCluster } from '../support/cluster.ts';
import { openGateway } from '../support/gateway.ts';
import { soon } from '../support/wait.ts';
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
  PATIENCE,
  useChromium,
} from './browser.ts';

useChromium();

async function start() {
  const cluster = await openCluster({ nodes: 1, partitions: 3 });
  const page = await openConsole((await openGateway(cluster.url)).url);
  await goTo(page, 'Queues');
  return { db: cluster.connect(), page };
}

const refuse = () => Promise.reject(new Error(`the mail server refused ${MARKUP}`));

it('leads from the depth of a queue to its dead letters by keyboard, and retries and deletes them', async () => {
  const { db, page } = await start();
  await expectText(card(page, 'Queues'), 'No queues');
  await expectText(card(page, 'Consumer groups'), 'No consumer groups');
  const queue = db.queue(MARKUP);
  const values = [
    { order: 2n ** 60n, note: MARKUP },
    Buffer.of(0, 255),
    ...new Array(10).fill('x'.repeat(500)),
  ];
  const [first, second] = (await Promise.all(values.map((value) => queue.send(value)))).map(({ id }) => id);
  const worker = queue.consume(refuse, { attemptsMax: 1, concurrency: 4 });
  await soon(async () => expect((await queue.stats()).dead).toBe(12), PATIENCE);
  await worker.close();
  await db.queue('..').send(1, { delayMs: 3_600_000 });
  await button(page, 'Refresh').click();
  await expectText(card(page, 'Queues'), /alert\(1\)>\s+0\s+0\s+0\s+12\s+\.\.\s+0\s+1\s+0\s+0/);

  await page.getByRole('link', { name: MARKUP }).press('Enter');
  const title = page.getByRole('heading', { level: 1 });
  await expectFocus(title);
  const letters = card(page, 'Dead letters');
  await expectText(letters, /1152921504606846976[\s\S]*the mail server refused/);
  await expectAccessible(page);
  await button(page, 'Next dead letters').click();
  await soon(async () => expect(await letters.getByRole('row').count()).toBe(3), PATIENCE);
  await button(page, 'Previous dead letters').click();
  await button(page, `Show ${first}`).press('Enter');
  await expectText(page.getByRole('dialog'), '"order": 1152921504606846976');
  await expectNoMarkup(page);
  await expectAccessible(page);
  await page.keyboard.press('Escape');
  await expectFocus(button(page, `Show ${first}`));
  await button(page, `Retry ${first}`).press('Enter');
  await expectText(card(page, `Queue ${MARKUP}`), /Ready\s+1\s[\s\S]*Dead letters\s+11/);
  await expectFocus(title);

  await button(page, `Delete ${second}`).click();
  await expectText(page.getByRole('dialog'), /00 ff[\s\S]*cannot be undone/);
  expect((await queue.stats()).dead).toBe(11);
  await button(page, 'Delete the dead letter').click();
  await button(page, `Delete ${second}`).waitFor({ state: 'detached' });
  await expectFocus(title);
  await button(page, 'Delete all').click();
  await button(page, 'Delete all dead letters').click();
  await expectText(letters, 'No dead letters');
  expect(await queue.stats()).toMatchObject({ ready: 1, dead: 0 });

  await page.getByRole('link', { name: 'All queues and groups' }).click();
  await page.getByLabel('Names that begin with').fill('.');
  await page.keyboard.press('Enter');
  await page.getByRole('link', { name: MARKUP }).waitFor({ state: 'detached' });
  await page.getByRole('link', { name: '..' }).click();
  await expectText(card(page, 'Queue ..'), /Delayed\s+1/);
});

it('shows that a queue is paused, and its schedules', async () => {
  const { db, page } = await start();
  const queue = db.queue('reports');
  await queue.schedules.set('daily', 1, {
    cron: '30 6 * * MON-FRI',
    timeZone: 'Europe/Berlin',
    group: 'sales',
  });
  await queue.schedules.set(MARKUP, 1, { cron: '@hourly', catchUp: 'latest' });
  await queue.pause();
  await button(page, 'Refresh').click();
  await expectText(card(page, 'Queues'), /reports\s+paused/);
  await page.getByRole('link', { name: 'reports' }).click();
  await expectText(card(page, 'Queue reports'), 'The queue is paused');
  await expectText(card(page, 'Schedules'), /30 6 \* \* MON-FRI\s+Europe\/Berlin\s+Send all\s+Never/);
  await page.clock.setFixedTime(Date.now() + 2 * 3_600_000);
  await button(page, 'Refresh').click();
  await expectText(card(page, 'Schedules'), 'overdue');
  await expectNoMarkup(page);
  await expectAccessible(page);
  await queue.resume();
  await button(page, 'Refresh').click();
  await page.getByText('The queue is paused').waitFor({ state: 'detached' });
});

it("shows a consumer group's lag and partitions, and retries its dead letters", async () => {
  const { db, page } = await start();
  const consumer = db.consume('order:', { group: 'totals', attemptsMax: 1 }, refuse);
  await consumer.ready();
  await db.put('order:1', { amount: 2 });
  await soon(async () => expect((await db.group('totals').stats())?.dead).toBe(1), PATIENCE);
  await consumer.close();
  await db.put('order:2', { amount: 3 });
  await db.queue('invoices').send(1);
  await button(page, 'Refresh').click();
  await expectText(card(page, 'Consumer groups'), /totals[\s\S]*order:”\s+stopped\s+0\s+1\s+1/);
  await expectAccessible(page);
  await page.getByRole('link', { name: 'totals' }).click();
  await expectText(card(page, 'Partitions'), /stopped\s+None\s+1/);
  await expectText(card(page, 'Dead letters'), /\{"amount":2\}\s+put of order:1/);
  await expectAccessible(page);
  await button(page, 'Retry all').click();
  await expectText(page.getByRole('dialog'), 'unless its key has changed since');
  await button(page, 'Retry all dead letters').click();
  await expectText(card(page, 'Consumer group totals'), /Retried\s+1/);
});
