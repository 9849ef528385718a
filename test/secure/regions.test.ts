/** The rights to a shared keyspace, in two secure regions with different CAs. */
import { expect, it } from 'vitest';
import { certificateFiles } from '../../src/disk/certificate-files.ts';
import { Member, runRegionService } from '../../src/link/index.ts';
import type { CommandResult } from '../support/command.ts';
import { collect } from '../support/consumers.ts';
import { runInProcess } from '../support/in-process-command.ts';
import { recordingLog, runService } from '../support/linked-pair.ts';
import { outcomeOf, SecureCluster } from '../support/secure-cluster.ts';
import { soon } from '../support/wait.ts';

async function startSite(): Promise<SecureCluster> {
  const site = await SecureCluster.prepare();
  const security = { certs: site.certs };
  await site.router('r1', { security, initialNodes: 1, replicationFactor: 1 });
  await site.startNodes(['r1'], ['n1'], { security });
  await site.client('r1').count();
  return site;
}

function run(site: SecureCluster, line: string): Promise<CommandResult> {
  const { ca, cert, key } = certificateFiles(site.certs, 'user', 'admin');
  return runInProcess(
    ...line.split(' '),
    '--url',
    site.url('r1'),
    '--tls-ca',
    ca,
    '--tls-cert',
    cert,
    '--tls-key',
    key,
  );
}

/** Runs the service of the first region. */
function serve(sites: Record<string, SecureCluster>): () => Promise<void> {
  const [local, ...peers] = Object.entries(sites).map(
    ([name, site]) => new Member(name, () => site.client('r1')),
  );
  return runService((signal) =>
    runRegionService(local!, peers, { cleanEveryMs: 3_600_000, log: recordingLog(), signal }),
  );
}

async function expectDenied(call: Promise<unknown>, name: string): Promise<void> {
  expect(await outcomeOf(call)).toMatch(
    new RegExp(`^PERMISSION_DENIED.*\`ringkeep role allow ROLE RIGHTS --shared ${name}\``),
  );
}

it('grants one shared keyspace in present and later regions, and revokes it', async () => {
  const [eu, us] = await Promise.all([startSite(), startSite()]);
  const [db, usDb] = [eu.client('r1', await eu.user('shop')), us.client('r1', await us.user('shop'))];
  const [carts, usCarts] = [db.shared('carts'), usDb.shared('carts')];
  await expectDenied(carts.get('ada'), 'NAME');
  expect((await run(eu, 'role allow shop read,write --shared carts')).stdout).toBe(
    'Role shop has read, write on shared keyspace "carts".\n',
  );
  await run(eu, 'role allow shop read --shared prices');
  await run(us, 'role allow shop write --shared carts');
  expect((await run(eu, 'role list')).stdout.match(/^shop .*/gm)).toEqual([
    expect.stringMatching(/ read,write +shared keyspace "carts"/),
    expect.stringMatching(/ read +shared keyspace "prices"/),
  ]);

  // The regions write before they meet, so the values conflict.
  const stops = [serve({ eu }), serve({ us })];
  await soon(() => carts.put('ada', 'eu'));
  await soon(() => usCarts.put('ada', 'us'));
  await usCarts.add('views', 2);
  for (const stop of stops) await stop();
  serve({ eu, us });
  serve({ us, eu });
  await soon(async () => expect((await carts.getEntry('ada'))?.conflicts).toHaveLength(1));
  await carts.put('ada', 'both', { ttlMs: 3_600_000 });
  await carts.update('bob', () => 1);
  await db.transaction((tx) => tx.shared('carts').delete('bob'));
  await carts.add('views', 3);
  for (const each of [carts, usCarts])
    await soon(async () => expect([await each.get('ada'), await each.total('views')]).toEqual(['both', 5]));

  const other = db.shared('carts2');
  await expectDenied(other.get('ada'), 'carts2');
  await expectDenied(other.add('views'), 'carts2');
  await expectDenied(collect(other.scan()), 'carts2');
  expect(await outcomeOf(db.keyspace('@regions').delete('members'))).toMatch(/^PERMISSION_DENIED/);
  expect(await run(eu, 'can shop put ada --shared carts')).toMatchObject({ status: 0 });
  expect(await run(eu, 'can shop get ada --shared carts2')).toMatchObject({ status: 1 });

  await run(eu, 'role disallow shop write --shared carts');
  await expectDenied(carts.put('ada', 1), 'carts');
  await expectDenied(carts.add('views'), 'carts');
  expect(await collect(carts.scan())).toMatchObject([{ value: 'both' }]);
  expect(await collect(carts.conflicts())).toHaveLength(1);
  expect(await carts.total('views')).toBe(5);
  expect((await run(eu, 'can shop put ada --shared carts')).stdout).toBe(
    'no: role shop gives read, no role of shop gives write\n',
  );
  await run(eu, 'role disallow shop read --shared carts');
  await expectDenied(carts.get('ada'), 'carts');
  expect(await db.shared('prices').get('tea')).toBeUndefined();
  await run(eu, 'role disallow shop read --shared prices');
  await expectDenied(db.keyspace('@regions').get('members'), 'NAME');
});

it('counts a call on a shared keyspace once, and keeps the default limit off the services', async () => {
  const [eu, us] = await Promise.all([startSite(), startSite()]);
  const db = eu.client('r1', { ...(await eu.user('shop')), retry: { rateLimited: false } });
  await run(eu, 'role allow shop read,write --shared carts');
  const carts = db.shared('carts');
  const copies = us.client('r1').shared('carts');
  serve({ eu, us });
  serve({ us, eu });
  await soon(() => copies.put('first', 1));
  await soon(async () => expect(await carts.get('first')).toBe(1));
  await run(us, 'rate set --user * --requests 1');
  await run(eu, 'rate set --user * --requests 100');
  const keys = Array.from({ length: 40 }, (_, at) => `k${at}`);
  await Promise.all(keys.map((key) => carts.put(key, 1)));
  await Promise.all(keys.map((key) => carts.get(key)));
  await soon(async () => expect(await collect(copies.scan('k'))).toHaveLength(keys.length));

  await run(eu, 'rate set --keyspace carts --requests 1');
  const outcomes = await Promise.all(keys.map((key) => outcomeOf(carts.get(key))));
  expect(outcomes).toContainEqual(expect.stringContaining('shared keyspace carts is limited to 1 requests'));
});
