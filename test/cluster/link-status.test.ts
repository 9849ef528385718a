/** Tests how `status`, `doctor`, `upgrade`, metrics, events and the gateway show a linked cluster. */
import { expect, it } from 'vitest';
import { findKnownTarget } from '../../src/cli/backup/known-target.ts';
import { promote } from '../../src/link/index.ts';
import { openGateway } from '../support/gateway.ts';
import { InProcessCluster } from '../support/in-process-cluster.ts';
import { runInProcess } from '../support/in-process-command.ts';
import { memberOf, signal, startPair } from '../support/linked-pair.ts';
import { soon } from '../support/wait.ts';

async function outputOf(url: string, ...command: string[]): Promise<string> {
  const { status, stdout, stderr } = await runInProcess(...command, '--url', url);
  expect(status, stdout + stderr).toBe(0);
  return stdout;
}

it('shows a standby as healthy and read-only, and a former primary until it has rejoined', async () => {
  const { pair, eu, us, clusters } = await startPair();
  const { url } = clusters[1];
  expect((await us.admin.status()).links).toBeNull();
  await pair.follow();
  await soon(async () =>
    expect(await outputOf(url, 'status')).toMatch(
      /^healthy\n\n.*a read-only standby of eu, in term 1\.\n\nLINK.*\nfrom eu +standby +following +[\d.]+ m?s/s,
    ),
  );
  await soon(async () =>
    expect((await runInProcess('doctor', '--url', url)).stdout).toMatch(
      /^ok +health .*^ok +link +The link from the primary eu is/ms,
    ),
  );
  const { http } = await openGateway(url);
  expect((await http.send('GET', '/v1/status')).json).toMatchObject({
    links: { role: 'standby', term: 1, primary: 'eu', links: [{ direction: 'in', state: 'following' }] },
  });

  await promote(pair.us, { force: false, signal });
  const kinds = (): Promise<string[][]> =>
    Promise.all([eu, us].map(async ({ admin }) => (await admin.health()).problems.map(({ kind }) => kind)));
  await soon(async () => expect(await kinds()).toEqual([['role_deposed'], ['link_blocked']]));
  expect(await us.admin.events()).toContainEqual(
    expect.objectContaining({ kind: 'role_changed', message: 'The cluster is now the primary, in term 2.' }),
  );
  const former = (await openGateway(clusters[0].url)).http;
  const checks = (): Promise<number[]> =>
    Promise.all(
      [former.send('GET', '/readyz'), former.send('GET', '/healthz'), http.send('GET', '/readyz')].map(
        async (sent) => (await sent).status,
      ),
    );
  await soon(async () => expect(await checks()).toEqual([503, 200, 200]));
  await pair.rejoin();
  await soon(async () => expect(await kinds()).toEqual([[], []]));
  await soon(async () => expect(await checks()).toEqual([200, 200, 200]));
});

it('calls a standby unready while its primary is stuck in a switch-over', async () => {
  const { pair, us, clusters } = await startPair();
  await pair.follow();
  const { http } = await openGateway(clusters[1].url);
  const verdicts = async (): Promise<unknown[]> => [
    (await http.send('GET', '/readyz')).status,
    (await us.admin.health()).problems.map(({ kind }) => kind),
  ];
  await soon(async () => expect(await verdicts()).toEqual([200, []]));
  await pair.eu.changeRole({ kind: 'switching', primary: pair.us.entry });
  await soon(async () => expect(await verdicts()).toEqual([503, ['link_blocked']]));
  await promote(pair.eu, { signal });
  await soon(async () => expect(await verdicts()).toEqual([200, []]));
});

it('makes a gateway ready again when a new cluster has replaced a deposed one', async () => {
  const site = new InProcessCluster();
  const options = { initialNodes: 1, replicationFactor: 1 };
  const { address } = await site.router('r1', options);
  await site.startNodes(['r1'], ['n1']);
  await site.client('r1').count();
  const eu = memberOf('eu', site.url('r1'));
  await eu.readRole();
  await eu.changeRole({ kind: 'deposed', term: 1, primary: { clusterId: 'other', name: 'us' } });
  const { http } = await openGateway(site.url('r1'));
  await soon(async () => expect((await http.send('GET', '/readyz')).status).toBe(503));
  for (const id of ['n1', 'r1']) await site.kill(id);
  await site.router('r2', { ...options, listen: address });
  await soon(async () => expect((await http.send('GET', '/readyz')).status).toBe(200));
});

it('reports broken links, which hinder neither restarts nor a first backup', async () => {
  const site = new InProcessCluster();
  const { httpAddress } = await site.router('r1', { httpListen: '127.0.0.1:0' });
  await site.startNodes(['r1']);
  await site.waitUntilSettled('r1');
  const url = site.url('r1');
  const metrics = async (): Promise<string> => (await fetch(`http://${httpAddress}/metrics`)).text();
  expect(await metrics()).not.toMatch(/^ringkeep_router_(cluster_role|link_)/m);

  const eu = memberOf('eu', url);
  await eu.readRole();
  const report = { lagMs: 120_000, waitingFor: '\u001b[2J', isAdvancing: false };
  const expectDegraded = async (advice: RegExp): Promise<string> => {
    const text = await outputOf(url, 'status');
    expect(text).toMatch(/^degraded\n/);
    expect(text).toMatch(advice);
    expect(text).not.toContain('\u001b');
    const series = await metrics();
    expect(series.match(/(?<=^ringkeep_router_link_lag_seconds.*\} ).*/gm)).toEqual(['120']);
    expect(series.match(/^ringkeep_router_link_silent_seconds/gm)).toHaveLength(2);
    return series;
  };

  await eu.changeRole({ regions: [{ clusterId: 'ap', name: 'a"\u001b[2J' }] });
  await soon(async () => {
    await eu.report({ ...report, direction: 'in', peerId: 'ap', state: 'gap' });
    const series = await expectDegraded(/ringkeep region remove/);
    expect(series).toMatch(/^ringkeep_router_link_state\{kind="region",direction="in".*state="gap".*\} 1$/m);
  });
  await soon(() => outputOf(url, 'upgrade', 'check', 'n1'));

  const standbys = ['old', 'new'].map((clusterId) => ({ clusterId, name: 'us' }));
  await eu.changeRole({ kind: 'primary', term: 3, standbys, regions: [] });
  await soon(async () => {
    await eu.report({ ...report, direction: 'out', peerId: 'old', state: 'following' });
    const series = await expectDegraded(/The link to the standby us is 2 minutes behind/);
    expect(series).toMatch(/^ringkeep_router_cluster_role\{role="primary".*\} 1$/m);
    expect(series).toMatch(/^ringkeep_router_cluster_role_term\{.*\} 3$/m);
  });
  expect((await fetch(`http://${httpAddress}/healthz`)).status).toBe(200);
  await soon(() => outputOf(url, 'upgrade', 'check', 'n1'));

  await site.router('r2', { topology: url });
  const db = site.client('r2');
  await db.count();
  await site.kill('r1');
  await soon(async () => expect((await db.admin.status()).backups).toBeNull());
  expect(await findKnownTarget(db, '/backups')).toBeUndefined();
});
