/** Every page of an open cluster during a failover. CI runs this file. */
import { expect, it, onTestFinished } from 'vitest';
import { connect } from '../../src/client/index.ts';
import { cleanUpAfterEach, startUp } from '../support/up-cluster.ts';
import { card, expectNoMarkup, expectText, goTo, MARKUP, openConsole, useChromium } from './browser.ts';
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
