/** Every page of an open cluster during a failover. CI runs this file. */
import { expect, it, onTestFinished } from 'vitest';
import { connect } from '../../src/client/index.ts';
import { promote } from '../../src/link/index.ts';
import { memberOf, Pair, signal, temporaryCluster } from '../support/linked-pair.ts';
import { cleanUpAfterEach, startUp } from '../support/up-cluster.ts';
import {
  button,
  card,
  expectAccessible,
  expectNoMarkup,
  expectText,
  goTo,
  MARKUP,
  openConsole,
  useChromium,
} from './browser.ts';
import { tourWhileNodeIsKilled } from './tour.ts';

useChromium();
cleanUpAfterEach();

it('shows every page while a node is killed, and finds no write missing', async () => {
  const up = await startUp(['--ephemeral']);
  const page = await openConsole(up.link);
  await page.getByRole('heading', { name: 'Overview' }).waitFor();
  expect(page.url()).toBe(`${up.ready.http}/#/`);
  await tourWhileNodeIsKilled(page);
  expect(up.events).toContainEqual(expect.objectContaining({ event: 'ended', id: 'n2' }));
});

it('splits the network, and draws and heals the faults of the command too', async () => {
  const up = await startUp(['--ephemeral']);
  const page = await openConsole(up.link);
  await goTo(page, 'Playground');
  const network = card(page, 'Split the network');
  const expectLinks = (text: string) => network.getByRole('img', { name: `6 links: ${text}` }).waitFor();
  await up.run(['fault', 'delay', 'n3', '--delay', '5', '--data', up.ready.data]);
  await expectLinks('0 cut, 3 slow');
  await expectAccessible(page);
  await network.getByLabel('Fault', { exact: true }).selectOption('split-peers');
  await network.getByLabel('Node', { exact: true }).selectOption('n2');
  await button(network, 'Inject').click();
  await expectLinks('2 cut, 2 slow');
  await button(network, /^Heal split-peers/).click();
  await expectLinks('0 cut, 3 slow');
  await button(network, /^Heal delay/).click();
  await expectText(network, 'No link has a fault');
  await expectText(card(page, 'What happened'), /split-peers ended[\s\S]*split-peers began: n2 \| n1 n3/);
});

it('lists the backup targets, and marks one whose archive is behind', async () => {
  const up = await startUp(['--ephemeral']);
  const db = connect(up.ready.url);
  onTestFinished(() => db.close());
  const lastBackupAt = Date.now() - 600_000;
  const service = { everyMs: 3_600_000, archivedUntil: lastBackupAt, problem: MARKUP };
  await db.admin.reportBackup({ target: 'aaaaaaaa', location: 's3://bucket/prefix', lastBackupAt, service });
  await db.admin.reportBackup({
    target: 'bbbbbbbb',
    location: '/mnt/nightly',
    lastBackupAt: lastBackupAt - 86_400_000,
  });
  const page = await openConsole(up.link);
  await goTo(page, 'Cluster');
  await expectText(card(page, 'Backups'), /s3:[\s\S]*late\s+10.* ago[\s\S]*behind\s+\/mnt\/nightly\s+manual/);
  await expectNoMarkup(page);
});

it('marks a standby as read-only on every page, and shows its link, until it is promoted', async () => {
  const [primary, up] = await Promise.all([temporaryCluster(), startUp(['--ephemeral'])]);
  const stopService = await new Pair(primary.url, up.ready.url).follow();
  const page = await openConsole(up.link);
  const notice = page.locator('.notice', { hasText: 'This cluster is read-only.' });
  await expectText(notice, /It is a standby\. Write to the primary, eu\./);
  await goTo(page, 'Cluster');
  await expectText(card(page, 'Links'), /Role: standby, in term 1[\s\S]*from eu\s+all data\s+following/);
  await expectText(card(page, 'Partitions'), 'read-only');
  await expectAccessible(page);

  await stopService();
  const standby = memberOf('us', up.ready.url);
  const role = await standby.readRole();
  await standby.changeRole({ primary: { ...role.primary!, name: MARKUP } });
  await page.reload();
  await expectText(card(page, 'Links'), /no service/);
  await expectText(notice, MARKUP);
  await expectNoMarkup(page);

  await goTo(page, 'Keys');
  await notice.waitFor();
  await promote(standby, { force: false, signal });
  await notice.waitFor({ state: 'detached' });
});
