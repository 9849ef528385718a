/** An orderly restart of the router that has the controller is a planned change (G7): it must not replace any leader. */
import { expect, it } from 'vitest';
import { InProcessCluster } from '../support/in-process-cluster.ts';

it('stops the controller before it can notice that the router has closed the streams of the nodes', async () => {
  const site = new InProcessCluster();
  const router = await site.router('r1');
  await site.startNodes(['r1']);
  await site.waitUntilSettled('r1');
  await router.stop();
  const events = site.lines.filter(({ by }) => by === 'r1').map(({ event }) => event);
  const duringShutdown = events.slice(events.indexOf('router_stopping'));
  expect(duringShutdown).toContain('router_stopped');
  // A controller that sees a node detach declares it dead 200 ms later, which closing the port can outlast.
  expect(duringShutdown).not.toContain('node_detached');
});
