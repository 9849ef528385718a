/** Tests the service of regions: cleaning, joining and removal. Each test decides when the cleaners run. */
import { describe, expect, it, vi } from 'vitest';
import { addStandby, removeRegions, Target } from '../../src/link/index.ts';
import { scopeOf } from '../../src/link/regions/membership.ts';
import { linkRegions, linkStandby } from '../../src/testing/index.ts';
import { clusterWithShortLog, loseLog, memberOf, signal, temporaryCluster } from '../support/linked-pair.ts';
import { RegionWorld } from '../support/region-world.ts';
import { soon } from '../support/wait.ts';

describe('cleaning', () => {
  it('removes a tombstone only after the value that it covers, and lets later writes win', async () => {
    const world = await RegionWorld.start('eu', 'us');
    await world.write('eu', 1, 'us');
    await world.write('us', undefined, 'eu');
    expect([await world.clean('us'), await world.clean('eu')]).toEqual([0, 1]);
    await world.db('eu').shared('s').put('k', 2);
    expect(await world.db('eu').shared('s').get('k')).toBe(2);
    await world.db('eu').shared('s').delete('k');
    await soon(async () => {
      for (const name of ['us', 'eu']) await world.clean(name);
      expect(await world.values()).toEqual([undefined, undefined]);
      for (const name of ['us', 'eu']) expect(await world.db(name).keyspaces()).toEqual(['@regions']);
    });
  });

  it('waits for a region that lacks the covering write, and spares a row that was rewritten meanwhile', async () => {
    const world = await RegionWorld.start('eu', 'us', 'ap');
    await world.write('eu', 1, 'us');
    await world.stop('ap');
    await world.write('us', 2, 'eu');
    const requests = vi.spyOn(world.member('ap').context.runner, 'submit');
    const cleaning = world.clean('eu');
    await Promise.race([cleaning, soon(() => expect(requests.mock.calls.length).toBeGreaterThan(10))]);
    expect(await world.db('eu').keyspace('@region:eu').count()).toBe(1);
    await world.write('eu', 3, 'us');
    await world.serve('ap');
    expect(await cleaning).toBe(0);
    await world.settle();
    expect(await world.values()).toEqual([3, 3, 3]);
  });
});

describe('regions', () => {
  it('do not keep each other busy, and can be cleared between tests', async () => {
    const [eu, us] = [await temporaryCluster(), await temporaryCluster()];
    const links = await linkRegions({ eu, us });
    await eu.connect().shared('s').add('n');
    for (const cluster of [eu, us]) await cluster.clear();
    await us.loseNextReply({ key: 'n' });
    await expect(us.connect().shared('s').add('n', 5)).rejects.toMatchObject({ outcome: 'unknown' });
    await links.settle();
    expect(await eu.connect().shared('s').total('n')).toBe(5);
    const target = new Target(memberOf('us', us.url), scopeOf({ name: 'eu' }));
    const { time } = (await target.read(signal))!;
    const [{ version }, startedAt] = [target, performance.now()];
    await soon(async () => expect((await target.read(signal))!.time).toBeGreaterThan(time + 2_000));
    expect(target.version! - version!).toBeLessThanOrEqual((performance.now() - startedAt) / 1_000 + 3);
  });

  it('leave a lost reply to the program, although a link writes the same key first', async () => {
    const [eu, us] = [await temporaryCluster(), await temporaryCluster()];
    const links = await linkRegions({ eu, us });
    await us.loseNextReply({ key: 'n' });
    await eu.connect().shared('s').add('n');
    await links.settle();
    await expect(us.connect().shared('s').add('n', 5)).rejects.toMatchObject({ outcome: 'unknown' });
  });

  it('copy again by themselves after a gap, and count each add once', async () => {
    const [world, short] = [new RegionWorld(), await clusterWithShortLog(100_000)];
    world.urls.set('eu', short.url('r1')).set('us', (await temporaryCluster()).url);
    await world.serveAll();
    await world.db('eu').shared('s').add('n', 2);
    await world.write('eu', 1, 'us');
    await world.stop('us');
    await world.db('eu').shared('s').add('n', 3);
    await world.write('eu', undefined, 'eu');
    await loseLog(short);
    await world.serveAll();
    expect(world.lines.join()).toContain('link_gap');
    expect([...(await world.values()), await world.db('us').shared('s').total('n')]).toEqual([
      undefined,
      undefined,
      5,
    ]);
    expect(await world.db('us').get('filler')).toBeUndefined();
  });

  it('agree on the last writes of a removed region, which can join again under a new name', async () => {
    const world = await RegionWorld.start('eu', 'us', 'ap');
    await world.write('ap', 'early', 'eu');
    await world.stop('eu');
    await world.db('ap').shared('s').add('n', 7);
    await world.write('ap', 'late', 'us');
    await world.stop('ap');
    const survivors = [world.member('eu'), world.member('us')];
    await expect(removeRegions(['ap'], survivors.slice(1), signal)).rejects.toThrow(/add --peer eu=URL/);
    await expect(removeRegions(['pa'], survivors, signal)).rejects.toThrow(/no region pa/);
    for (const _ of ['first', 'repeated'])
      expect(await removeRegions(['ap'], survivors, signal)).toEqual({ ap: 'us' });
    await world.db('ap').shared('s').add('n', 100);
    await expect(world.run('ap', signal)).rejects.toThrow(/region ap was removed/);
    await soon(() => expect(world.db('ap').shared('s').put('k', 'after')).rejects.toThrow(/was removed/));

    world.urls.set('ap2', world.urls.get('ap')!).delete('ap');
    await expect(world.run('ap2', signal)).rejects.toThrow(/would discard .*: add 100 to "n" in s/);
    await world.serve('ap2', { discardsWrites: true });
    await soon(() => expect(world.db('ap2').shared('s').get('k')).rejects.toThrow(/ap2 is still copying/));
    await world.serveAll();
    expect(await world.values()).toEqual(['late', 'late', 'late']);
    for (const name of world.urls.keys()) expect(await world.db(name).shared('s').total('n')).toBe(7);
    await world.write('ap2', 'new', 'us');
    expect(await world.clean('us')).toBe(1);
    expect((await world.member('eu').readRole()).regions.map(({ name }) => name)).toEqual(['ap2', 'us']);
  });

  it('prefer the copy of an heir to an older one when the heir is removed too', async () => {
    const world = await RegionWorld.start('a', 'b', 'c', 'x');
    for (let count = 0; count < 200; count++) await world.db('x').put('raises the indexes of x', count);
    await world.write('x', 1, 'c');
    for (const name of ['b', 'c']) await world.stop(name);
    await world.write('x', 2, 'a');
    await world.stop('x');
    const [a, b, c] = [world.member('a'), world.member('b'), world.member('c')];
    expect(await removeRegions(['x'], [a, b, c], signal)).toEqual({ x: 'a' });
    await expect(removeRegions(['a'], [b, c], signal)).rejects.toThrow(/complete copy of the writes of x/);
    await world.serve('b');
    await world.stop('a');
    expect(await soon(() => removeRegions(['a'], [b, c], signal))).toHaveProperty('a');
    for (const name of ['a', 'x']) world.urls.delete(name);
    await world.serveAll();
    expect(await world.values()).toEqual([2, 2]);
  });

  it('forget a mistaken peer of which nothing was copied, and do not remove one without force', async () => {
    const [world, staging] = await Promise.all([RegionWorld.start('eu'), RegionWorld.start('us')]);
    world.urls.set('us', staging.urls.get('us')!);
    await world.serve('eu');
    await soon(() =>
      expect(removeRegions(['us'], [world.member('eu')], signal)).rejects.toThrow(/add --force/),
    );
    world.urls.set('us', (await temporaryCluster()).url);
    await world.serveAll();
    await world.write('us', 1, 'eu');
  });

  it('keep the writes of a region when an empty cluster appears under its name', async () => {
    const world = await RegionWorld.start('eu', 'us');
    await world.write('us', 1, 'eu');
    world.urls.set('us', (await temporaryCluster()).url);
    for (const name of ['eu', 'us']) await world.serve(name);
    await soon(async () =>
      expect((await world.db('eu').admin.status()).links?.links[0]?.waitingFor).toContain(
        'two different clusters have been region us',
      ),
    );
    expect(await world.db('eu').shared('s').get('k')).toBe(1);

    await removeRegions(['us'], [world.member('eu')], signal);
    await world.stop('us');
    world.urls.set('us2', world.urls.get('us')!).delete('us');
    await world.serveAll();
    expect(await world.values()).toEqual([1, 1]);
  });

  it('refuse a new name, a standby, and the salting of a shared counter', async () => {
    const world = await RegionWorld.start('eu');
    await world.write('eu', 1, 'eu');
    world.urls.set('europe', world.urls.get('eu')!).delete('eu');
    await expect(world.run('europe', signal)).rejects.toThrow(/is region eu, and cannot be renamed/);
    await expect(
      world.db('eu').admin.saltCounter('s+n', { keyspace: '@region:eu', copies: 1 }),
    ).rejects.toThrow(/another region copies/);
    const [one, other] = [await temporaryCluster(), await temporaryCluster()];
    await expect(addStandby(world.member('eu'), memberOf('us', one.url), { signal })).rejects.toThrow(
      /is a region/,
    );
    await linkStandby(one, other);
    await expect(linkRegions({ one })).rejects.toThrow(/is or has a standby/);
  });
});
