/** Tests the lists of routers that clients receive over real connections. */
import { afterEach, describe, expect, it } from 'vitest';
import { routerRecord } from '../../../test/support/doubles/client-network.ts';
import { found, get, ProxyUnderTest, topologyOf } from '../../../test/support/fixtures/router.ts';
import { eventually } from '../../../test/support/wait.ts';

let router: ProxyUnderTest;
afterEach(() => router.stop());

async function start(): Promise<void> {
  router = await ProxyUnderTest.start({ id: 'r1' });
  for (const id of ['n1', 'n2', 'n3']) await router.node(id, found);
  router.apply(['n1', 'n1', 'n1', 'n1']);
  await eventually('the nodes are connected', () =>
    router.proxy.stats().nodes.every((node) => node.connected),
  );
}

function publishRouters(...ids: string[]): void {
  router.proxy.applyTopology({
    ...topologyOf([], []),
    full: false,
    routers: ids.map((id) => routerRecord(id)),
  });
}

/** All that was said before has arrived by then. */
async function roundTrip(client: ReturnType<ProxyUnderTest['client']>): Promise<void> {
  const id = client.replies.size + 1;
  client.session.send(get(id, 0));
  await eventually('an answer', () => client.replies.has(id));
}

describe('the list of routers', () => {
  it('is sent after the welcome and when it changes, and not while it is empty', async () => {
    await start();
    const early = router.client();
    await roundTrip(early);
    expect(early.routers).toEqual([]);
    publishRouters('r1', 'r2');
    const late = router.client();
    await roundTrip(late);
    publishRouters('r1', 'r2');
    publishRouters();
    await roundTrip(late);
    publishRouters('r1');
    for (const client of [early, late]) {
      await roundTrip(client);
      expect(client.routers).toEqual([['r1', 'r2'], ['r1']]);
    }
  });

  it('is sent once, however often it changes before it is sent', async () => {
    await start();
    const client = router.client();
    await roundTrip(client);
    for (let n = 2; n <= 5_000; n += 1) publishRouters('r1', `r${n}`);
    await roundTrip(client);
    expect(client.routers).toEqual([['r1', 'r5000']]);
  });

  it('omits the sending router while that reaches fewer than half of the nodes', async () => {
    await start();
    publishRouters('r1', 'r2');
    const client = router.client();
    await router.stopNode('n3');
    await roundTrip(client);
    expect(client.routers).toEqual([['r1', 'r2']]);
    await router.stopNode('n2');
    await eventually('it leaves itself out', () => client.routers.length === 2);
    await router.node('n2', found);
    router.apply(['n1', 'n1', 'n1', 'n1'], 2);
    publishRouters('r1', 'r2');
    await eventually('it is back', () => client.routers.at(-1)!.includes('r1'));
    expect(client.routers[1]).toEqual(['r2']);
  });
});
