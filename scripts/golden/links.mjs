/**
 * The samples of a release's linked clusters (make-release.mjs). `withPeer` stores the second cluster. The services are killed
 * before the last writes, which a later build must therefore copy from the logs.
 */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { entries, put, putBasics, putLarge, putTail, renew } from './contents.mjs';
import { until } from './managed.mjs';
import { commitTransaction } from './transactions.mjs';

/** Makes a primary, and as its peer a standby that is behind. `session` covers the writes that the standby lacks. */
export async function makeStandby({ cluster, open, withPeer }) {
  const url = await cluster.start();
  const db = await open(url);
  await putBasics(db, { withLargeValue: false });
  await withPeer(async (peer, peerUrl) => {
    const standby = await open(peerUrl);
    cluster.run(['standby', 'add', peerUrl, '--of', url]);
    const kill = peer.serve(['standby', 'run', url, peerUrl]);
    await standby.waitFor(db.defaultSession.token);
    await putLarge(db, 'large', 1);
    await put(db, 'followed', 'from the log', { value: 'from the log' });
    await standby.waitFor(db.defaultSession.token);
    await kill();
    // A standby has versions of its own.
    const copies = entries.map(async (entry) => {
      const space = entry.keyspace === '' ? standby : standby.keyspace(entry.keyspace);
      return { ...entry, version: (await space.getEntry(entry.key))?.version };
    });
    return Promise.all(copies);
  });
  await renew(db, 'large');
  await commitTransaction(db, 'late');
  await putTail(db);
  await cluster.exportAndKill(url);
  return { session: db.defaultSession.token };
}

/** Makes a standby that was promoted while it was behind, and as its peer the rejoined primary. `lost` is the file of its lost writes. */
export async function makePromoted({ cluster, open, withPeer }) {
  const url = await cluster.start();
  const file = join(cluster.directory, 'lost.jsonl');
  await withPeer(async (peer, peerUrl) => {
    const [db, primary] = [await open(url), await open(peerUrl)];
    await primary.put('deleted', 'copied');
    cluster.run(['standby', 'add', url, '--of', peerUrl]);
    const kill = cluster.serve(['standby', 'run', peerUrl, url]);
    await db.waitFor(primary.defaultSession.token);
    await primary.put('replaced', 'copied');
    await db.waitFor(primary.defaultSession.token);
    await kill();
    await primary.put('replaced', 'lost');
    await primary.transaction((tx) => {
      tx.keyspace('orders').put('order:7', { tea: 2 });
      tx.increment('sold', 2);
      tx.delete('deleted');
    });
    cluster.run(['standby', 'promote', url, '--yes']);
    peer.run(['standby', 'rejoin', peerUrl, '--of', url, '--lost', file]);
    return [];
  });
  await cluster.exportAndKill(url);
  return { lost: readFileSync(file, 'utf8') };
}

function whenFollowing(db, region) {
  return until(async () => {
    const position = await db.keyspace('@regions').get(`position:${region}`);
    return position !== undefined && position.copy === undefined;
  });
}

/** Makes the region eu, and us as its peer. Both have written the shared keyspace `shop`, at first linked and then cut off. */
export async function makeRegions({ cluster, open, withPeer }) {
  const url = await cluster.start();
  await withPeer(async (peer, peerUrl) => {
    const [db, other] = [await open(url), await open(peerUrl)];
    const [eu, us] = [db.shared('shop'), other.shared('shop')];
    const kills = [
      cluster.serve(['region', 'run', '--name', 'eu', '--url', url, '--peer', `us=${peerUrl}`]),
      peer.serve(['region', 'run', '--name', 'us', '--url', peerUrl, '--peer', `eu=${url}`]),
    ];
    await Promise.all([whenFollowing(db, 'us'), whenFollowing(other, 'eu')]);
    for (const key of ['kept', 'replaced', 'deleted', 'contested', 'revived']) await eu.put(key, 'first');
    await eu.put('expired', 'first', { ttlMs: 1_000 });
    for (const item of ['tea', 'jam']) await us.setAt('{ada}:').add(item);
    await eu.add('views', 1);
    await us.add('views', 20);
    for (const shop of [eu, us]) await until(async () => (await shop.total('views')) === 21);
    for (const kill of kills) await kill();

    await eu.put('contested', 'eu');
    await eu.put('revived', 'eu');
    await db.transaction((tx) => {
      tx.shared('shop').setAt('{ada}:').delete('tea');
      tx.shared('shop').add('views', 300);
    });
    await put(db, 'local', 'eu', { value: 'eu' });
    for (const key of ['replaced', 'contested']) await us.put(key, 'us');
    for (const key of ['deleted', 'revived']) await us.delete(key);
    await us.setAt('{ada}:').add('oats');
    await us.add('views', 4_000);
    return [];
  });
  await cluster.exportAndKill(url);
  return {};
}
