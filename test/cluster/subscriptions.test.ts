/** Tests sleeping watches over real connections. test/sim/sdk/watches.test.ts has the failovers. */
import { expect, it, onTestFinished, vi } from 'vitest';
import { connect } from '../../src/client/index.ts';
import { Subscriptions } from '../../src/node/core/reads/index.ts';
import { InProcessCluster } from '../support/in-process-cluster.ts';
import { soon } from '../support/wait.ts';

it.each(['routed', 'direct'] as const)(
  'a %s watch continues after a downgrade to a protocol without subscriptions',
  async (mode) => {
    const subscribe = vi.spyOn(Subscriptions.prototype, 'add');
    onTestFinished(() => subscribe.mockRestore());
    const cluster = new InProcessCluster();
    const { address } = await cluster.router('r1', { initialNodes: 1, replicationFactor: 1 });
    await cluster.startNodes(['r1'], ['n1']);
    const db = connect(cluster.url('r1'), { mode });
    onTestFinished(() => db.destroy());
    const watch = db.watch('k');
    await watch.ready();
    const first = watch[Symbol.asyncIterator]().next();
    await soon(() => expect(subscribe).toHaveBeenCalled());
    for (const id of ['n1', 'r1']) await cluster.kill(id);
    await cluster.router('r1', { listen: address, protocolMax: 8 });
    await cluster.startNodes(['r1'], ['n1'], { protocolMax: 8 });
    await db.put('k', 1);
    expect((await first).value).toMatchObject({ key: 'k', value: 1 });
  },
);
