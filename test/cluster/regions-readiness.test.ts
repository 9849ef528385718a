/** Tests when a region refuses shared calls, and what a new name may discard. */
import { describe, expect, it } from 'vitest';
import { addStandby, membershipOf, removeRegions, type UnsharedWrite } from '../../src/link/index.ts';
import { runInProcess } from '../support/in-process-command.ts';
import { memberOf, signal, temporaryCluster } from '../support/linked-pair.ts';
import { RegionWorld } from '../support/region-world.ts';
import { soon } from '../support/wait.ts';

async function addCluster(world: RegionWorld, name: string): Promise<void> {
  world.urls.set(name, (await temporaryCluster()).url);
}

describe('a new region', () => {
  it('answers only once it has copied its peers, which answer throughout', async () => {
    const world = await RegionWorld.start('eu');
    await world.write('eu', 1, 'eu');
    await addCluster(world, 'us');
    await world.serve('us');
    await world.expectClosed('us', /us is still copying/);
    await world.serve('eu');
    const { version } = await soon(async () => {
      const list = (await membershipOf(world.member('eu'), signal))!;
      expect([list.regions.length, list.recoveries]).toEqual([2, []]);
      return list;
    });
    await soon(
      async () => expect((await world.db('us').admin.status()).links?.links[0]?.state).toBe('following'),
      { interval: 5 },
    );
    expect(await world.values()).toEqual([1, 1]);
    expect(await membershipOf(world.member('eu'), signal)).toMatchObject({ version, isJoining: undefined });
  });

  it('waits for a peer that has never answered, unless it is restarted without it', async () => {
    const [world, gone] = [new RegionWorld(), await temporaryCluster()];
    await addCluster(world, 'us');
    world.urls.set('eu', gone.url);
    await gone.close();
    await world.serve('us');
    await soon(() => expect(world.lines.join()).toContain('region_waiting'));
    await world.expectClosed('us', /waits for one to answer/);
    world.urls.delete('eu');
    await world.serveAll();
    await world.write('us', 1, 'us');
  });

  it('does not wait for a peer that is no region yet, nor after a restart for one that is down', async () => {
    const [world, us] = [new RegionWorld(), await temporaryCluster()];
    await addCluster(world, 'eu');
    world.urls.set('us', us.url);
    await world.serve('eu');
    await soon(() => world.write('eu', 1, 'eu'));
    await world.serveAll();
    await world.stop('us');
    await us.close();
    world.lines.length = 0;
    await world.serve('eu');
    await soon(() => expect(world.lines.join()).toContain('regions_known'));
    await memberOf('eu', world.urls.get('eu')!).client.shared('s').put('k', 2);
  });

  it('closes when it gets the peer that its first start had lacked', async () => {
    const [world, first] = await Promise.all([RegionWorld.start('us'), RegionWorld.start('eu')]);
    await first.write('eu', 1, 'eu');
    world.urls.set('eu', first.urls.get('eu')!);
    await world.serve('us');
    await world.expectClosed('us', /us is still copying/);
    await first.stop('eu');
    await world.serveAll();
    expect(await world.values()).toEqual([1, 1]);
  });
});

describe('regions that have removed each other', () => {
  it('list the writes that a new name discards, and need a confirmation', async () => {
    const world = await RegionWorld.start('eu', 'us');
    const [eu, us] = [world.db('eu').shared('s'), world.db('us').shared('s')];
    for (const key of ['deleted', 'cleaned', 'kept']) await eu.put(key, 1);
    for (const key of ['own', 'own cleaned', 'replaced']) await us.put(key, 1);
    for (const key of ['n', 'same']) await us.add(key, 2, { idempotencyKey: key });
    await world.settle();
    for (const name of ['eu', 'us']) await world.stop(name);
    await removeRegions(['us'], [world.member('eu')], signal);
    await removeRegions(['eu'], [world.member('us')], signal);
    await world.serve('eu');
    await soon(() => expect(world.lines.join()).toContain('eu and us have removed each other'));
    for (const key of ['cleaned', 'own cleaned']) await us.delete(key);
    await soon(async () => {
      await world.clean('us');
      expect(await world.db('us').keyspace('@region:us').get('s:cleaned')).toBeUndefined();
    });
    for (const key of ['deleted', 'own', 'absent']) await us.delete(key);
    await us.put('k', 'us');
    await us.add('n', -5);
    for (const key of ['k', 'new', 'replaced']) await eu.put(key, 'eu');

    const [usUrl, peer] = [world.urls.get('us')!, `eu=${world.urls.get('eu')}`];
    const refusal = runInProcess('region', 'run', '--name', 'us2', '--url', usUrl, '--peer', peer);
    await expect(refusal).rejects.toThrow(/would discard .*, and 1 more\. Nothing was changed.*--yes/);
    await us.put('late', 1);

    await world.rename('us', 'us2');
    const listed: UnsharedWrite[] = [];
    await world.serve('us2', { discardsWrites: true, onUnshared: async (write) => void listed.push(write) });
    await soon(async () => expect((await membershipOf(world.member('us2'), signal))?.self).toBe('us2'));
    expect(listed.map(({ operation, key, delta = '' }) => `${operation} ${key}${delta}`).sort()).toEqual([
      'add n-5',
      'delete cleaned',
      'delete deleted',
      'delete own',
      'delete own cleaned',
      'put k',
      'put late',
    ]);
    await world.serveAll();
    expect(await world.values()).toEqual(['eu', 'eu']);
  });
});

describe('the list of another cluster', () => {
  it('makes a cluster no region, neither for a standby, nor for a peer, nor for its first name', async () => {
    const world = await RegionWorld.start('eu', 'us');
    await world.write('eu', 1, 'us');
    const list = await world.db('eu').keyspace('@regions').get('members');
    const [primary, standby, spare] = [
      await temporaryCluster(),
      await temporaryCluster(),
      await temporaryCluster(),
    ];
    for (const cluster of [primary, spare])
      await cluster.connect().keyspace('@regions', { codec: 'json' }).put('members', list);
    expect(await addStandby(memberOf('a', primary.url), memberOf('b', standby.url), { signal })).toBe(true);

    const euUrl = world.urls.get('eu')!;
    world.urls.set('eu', spare.url);
    await world.serve('us');
    await soon(() => expect(world.lines.join()).toContain('given for eu is no region'));
    world.urls.set('eu', euUrl).set('ap', spare.url);
    await world.serveAll();
    expect(await world.values()).toEqual([1, 1, 1]);
  });

  it('is taken over only with force if its region was copying', async () => {
    const spare = memberOf('spare', (await temporaryCluster()).url);
    const regions = ['eu', 'us'].map((name) => ({ name, clusterId: name, source: name }));
    const list = { format: 1, self: 'eu', regions, isJoining: true, copying: ['us'] };
    await spare.client.keyspace('@regions', { codec: 'json' }).put('members', list);
    await expect(spare.client.shared('s').get('k')).rejects.toThrow(/saved while region eu was incomplete/);
    await expect(removeRegions(['eu', 'us'], [spare], signal)).rejects.toThrow(/--force/);
    expect(await removeRegions(['eu', 'us'], [spare], signal, true)).toEqual({ eu: null, us: null });
  });
});
