/**
 * Tests the election of the controller, and operation without one, with two routers, three nodes and a real
 * etcd of three members.
 */
import { setTimeout as delay } from 'node:timers/promises';
import { beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { EtcdKeys } from '../../src/router/store/index.ts';
import { grpcConnector } from '../../src/wire/dial/index.ts';
import { EtcdClient, parseEtcdUrl, put, readPrefix } from '../../src/wire/etcd/index.ts';
import { TestEtcd } from '../support/etcd.ts';
import { CLIENT, InProcessCluster } from '../support/in-process-cluster.ts';
import { soon } from '../support/wait.ts';

let etcd: TestEtcd;

/** r1 is the controller. The nodes are told of r2 alone, and find r1 through it. */
async function startSite(leaseSeconds?: number): Promise<{ site: InProcessCluster; topology: string }> {
  const [site, topology] = [new InProcessCluster(), etcd.freshUrl()];
  await site.router('r1', { topology, zone: 'a', etcd: { leaseSeconds } });
  await soon(() => expect(site.logged('controller_started')).toHaveLength(1));
  await site.router('r2', { topology, zone: 'b', etcd: { leaseSeconds } });
  await site.startNodes(['r2']);
  expect(await site.waitUntilSettled('r2')).toBe('r1');
  await site.waitUntilBalanced('r1');
  return { site, topology };
}

async function epochs(site: InProcessCluster, router: string): Promise<number[]> {
  return (await site.status(router)).topology!.records.map(({ epoch }) => epoch);
}

describe('routers with etcd', () => {
  beforeAll(async () => {
    etcd = await TestEtcd.start();
    return () => etcd.stop();
  });

  it('all serve, list each other, forward commands, and write nothing while idle', async () => {
    const { site, topology } = await startSite();
    await site.client('r1').put('key', 'value');
    await soon(async () => expect(await site.client('r2').get('key')).toBe('value'));
    await grpcConnector.setAck(site.address('r2'), CLIENT, { keyspace: '', ack: 'ACK_ALL' }, 3_000);
    for (const id of ['r1', 'r2']) {
      expect(await site.status(id)).toMatchObject({
        id,
        store: topology,
        storeTrouble: '',
        topology: { acks: { cluster: 'ACK_ALL' } },
        routers: [
          { id: 'r1', zone: 'a', controller: true, address: site.address('r1') },
          { id: 'r2', zone: 'b', controller: false, address: site.address('r2') },
        ],
      });
    }
    // A router that stalls on a busy machine briefly reaches no node, and writes that to etcd. One quiet
    // period of two leases is enough.
    await soon(async () => {
      const revision = await etcd.revision();
      await delay(4_000);
      expect(await etcd.revision()).toBe(revision);
    });
  });

  it('report a dead controller as missing after the failover, until it is forgotten', async () => {
    const { site } = await startSite();
    const { admin } = site.client('r2');
    await soon(async () => expect(await admin.health()).toEqual({ health: 'healthy', problems: [] }));
    await site.kill('r1');
    await soon(async () =>
      expect(await admin.health()).toMatchObject({
        health: 'degraded',
        problems: [{ kind: 'router_missing', subject: 'r1' }],
      }),
    );
    await grpcConnector.moves(site.address('r2'), CLIENT, { order: 'MOVES_FORGET', node: 'r1' }, 60_000);
    await soon(async () => expect(await admin.health()).toEqual({ health: 'healthy', problems: [] }));
  });

  it('report a dead etcd member while etcd still has its quorum, and its return', async () => {
    const { site } = await startSite();
    const { admin } = site.client('r2');
    const member = etcd.members[2]!;
    await etcd.kill(member);
    try {
      const message = expect.stringContaining('Working members: 2 of the 3 that --topology lists');
      await soon(async () =>
        expect(await admin.health()).toMatchObject({
          health: 'degraded',
          problems: [{ kind: 'etcd_member_down', subject: member.address, message }],
        }),
      );
    } finally {
      await etcd.startMembers();
    }
    await soon(async () => expect(await admin.health()).toEqual({ health: 'healthy', problems: [] }));
  });

  it('elect a new controller at once when the old one stops, without a change of any leader', async () => {
    // No lease expires and no router polls while this test waits.
    const { site } = await startSite(120);
    const [before, end] = [await epochs(site, 'r1'), site.load('r2')];
    await site.routers.get('r1')!.stop();
    await soon(() => expect(site.logged('controller_started').at(-1)).toMatchObject({ by: 'r2' }), {
      timeout: 5_000,
    });
    expect(await site.waitUntilSettled('r2')).toBe('r2');
    await end();
    expect(await epochs(site, 'r2')).toEqual(before);
    expect((await site.status('r2')).routers.map(({ id }) => id)).toEqual(['r2']);
  });

  it('fail a node over after the controller was killed, under a higher term', async () => {
    const { site, topology } = await startSite();
    const end = site.load('r2');
    await Promise.all([site.kill('r1'), site.kill('n1')]);
    expect(await site.waitUntilSettled('r2', 'n1')).toBe('r2');
    await end();
    const termOf = (id: string) =>
      Number(site.logged('controller_started').find(({ by }) => by === id)!.term);
    expect(termOf('r2')).toBeGreaterThan(termOf('r1'));
    await site.router('r1', { topology });
    expect(await site.waitUntilSettled('r1', 'n1')).toBe('r2');
  });

  it('are found by nodes that know only routers which have gone', async () => {
    const { site, topology } = await startSite();
    await Promise.all([site.kill('r1'), site.kill('r2'), site.kill('n1')]);
    await site.router('r3', { topology });
    expect(await site.waitUntilSettled('r3', 'n1')).toBe('r3');
  });

  it('resign when they cannot read the store, and say what to do', async () => {
    const [site, topology] = [new InProcessCluster(), etcd.freshUrl()];
    const prefix = `/${topology.split('/').at(-1)}`;
    await etcd.ctl('put', `${prefix}/store/entry/cluster`, 'mine');
    await site.router('r1', { topology });
    const holder = () => etcd.ctl('get', `${prefix}/seat/controller`, '--print-value-only');
    await soon(async () => expect(await holder()).toBe('r1\n'));
    await soon(async () => expect(await holder()).toBe(''));
    await soon(async () =>
      expect((await site.status('r1')).storeTrouble).toMatch(/entry\/cluster .* delete it/),
    );
    await etcd.ctl('del', `${prefix}/store/entry/cluster`);
    await soon(() => expect(site.logged('controller_started')).toHaveLength(1));
  });

  it('yield to a router that the nodes can reach', async () => {
    const [site, topology] = [new InProcessCluster(), etcd.freshUrl()];
    // No server listens at its advertised address.
    await site.router('deaf', { topology, advertise: '127.0.0.1:1' });
    await soon(() => expect(site.logged('controller_started')).toHaveLength(1));
    await site.router('r2', { topology });
    await site.startNodes(['r2']);
    expect(await site.waitUntilSettled('r2')).toBe('r2');
    expect(site.logged('controller_stopped')).toContainEqual(
      expect.objectContaining({ by: 'deaf', reason: 'the router resigned' }),
    );
  });

  it('serve while etcd has no quorum, also one that starts then, and fail over once it is back', async () => {
    const { site, topology } = await startSite();
    const end = site.load('r1');
    onTestFinished(() => etcd.startMembers());
    await etcd.kill(...etcd.members.slice(1));
    await soon(async () => expect((await site.status('r2')).waitingFor).toMatch(/^a controller \(etcd at /));
    const order = grpcConnector.setAck(site.address('r2'), CLIENT, { keyspace: '', ack: 'ACK_ALL' }, 3_000);
    await expect(order).rejects.toMatchObject({ code: 'NOT_READY', outcome: 'not_applied' });
    await site.kill('r2');
    await site.router('r2', { topology });
    await site.client('r2').put('key', 'value');
    await end();
    await site.kill('n1');
    await etcd.startMembers();
    await site.waitUntilSettled('r2', 'n1');
    expect(await site.client('r2').get('key')).toBe('value');
  });

  it('follow a new controller that they are told of, instead of the last one that etcd has listed', async () => {
    const [site, topology] = [new InProcessCluster(), etcd.freshUrl()];
    const leader = await etcd.leader();
    const only = etcd.members.find((member) => member !== leader)!;
    await site.router('r1', { topology });
    await soon(() => expect(site.logged('controller_started')).toHaveLength(1));
    await site.router('r2', { topology: topology.replace(/\/\/[^/]+/, `//${only.address}`) });
    await site.startNodes(['r2']);
    expect(await site.waitUntilSettled('r2')).toBe('r1');
    onTestFinished(() => etcd.startMembers());
    await etcd.kill(only);
    await soon(async () => expect((await site.status('r2')).storeTrouble).not.toBe(''));
    await site.router('r3', { topology });
    await site.kill('r1');
    await soon(async () => expect(await site.waitUntilSettled('r3')).toBe('r3'));
    const ids = async () => (await site.status('r3')).routers.map(({ id }) => id);
    // Without a lease, the controller knows of r2 only as one that follows it.
    await soon(async () => expect(await ids()).toEqual(['r2', 'r3']));
    await soon(() =>
      grpcConnector.setAck(site.address('r2'), CLIENT, { keyspace: '', ack: 'ACK_ALL' }, 3_000),
    );
  });

  it('detect a restored etcd, fence the partitions that it has forgotten, name the missing nodes, and continue', async () => {
    const { site } = await startSite();
    const restore = await etcd.backup();
    await site.kill('n1');
    await site.waitUntilSettled('r1', 'n1');
    const [db, before] = [site.client('r1'), await epochs(site, 'r1')];
    const keys = Array.from({ length: 20 }, (_, n) => `key-${n}`);
    await Promise.all(keys.map((key) => db.put(key, key)));
    onTestFinished(() => etcd.startMembers());
    await etcd.kill(...etcd.members);
    await site.kill('n2');
    await restore();
    await soon(() => expect(site.logged('etcd_went_back')).not.toEqual([]));
    const action = /1 of 2 voters have reported; waiting for n\d, n\d; start them/;
    await soon(() => expect(site.logged('partition_fenced')[0]?.reason).toMatch(action));
    expect((await site.status('r2')).unavailable.map(({ reason }) => reason)).toContainEqual(
      expect.stringMatching(action),
    );
    await site.startNodes(['r1'], ['n2']);
    await site.waitUntilSettled('r2', 'n1');
    expect(await Promise.all(keys.map((key) => db.get(key)))).toEqual(keys);
    for (const [partition, epoch] of (await epochs(site, 'r1')).entries())
      expect(epoch).toBeGreaterThanOrEqual(before[partition]!);
  });

  it('detect an older topology at once, even if the revision of etcd has not decreased', async () => {
    const { site, topology } = await startSite();
    const client = new EtcdClient(parseEtcdUrl(topology));
    onTestFinished(() => client.close());
    const { found } = await client.txn(
      { success: [readPrefix(new EtcdKeys(client.url.prefix).store)] },
      5_000,
    );
    await site.kill('n1');
    await site.waitUntilSettled('r1', 'n1');
    await client.txn({ success: found.map(({ key, value }) => put(key, value)) }, 5_000);
    // The other router may notice it too.
    await soon(() => expect(site.logged('etcd_went_back').filter(({ by }) => by === 'r1')).toHaveLength(1));
    await soon(() => expect(site.logged('record_rebuilt')).not.toEqual([]));
    await site.waitUntilSettled('r2', 'n1');
  });

  it('rebuild the topology from the nodes when all keys are deleted', async () => {
    const { site, topology } = await startSite();
    const { clusterId } = site.routers.get('r1')!;
    await site.client('r1').put('key', 'value');
    await etcd.ctl('del', '--prefix', `/${topology.split('/').at(-1)}/`);
    await soon(() => expect(site.logged('cluster_record_rebuilt')).toMatchObject([{ clusterId }]));
    await site.waitUntilSettled('r2');
    expect(await site.client('r2').get('key')).toBe('value');
  });
});
