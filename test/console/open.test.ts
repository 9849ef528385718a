/** Every page of an open cluster during a failover. CI runs this file. */
import { expect, it } from 'vitest';
import { cleanUpAfterEach, startUp } from '../support/up-cluster.ts';
import { openConsole, useChromium } from './browser.ts';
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
