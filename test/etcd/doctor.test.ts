/** `ringkeep doctor` against a cluster in three zones that keeps its topology in etcd. */
import { expect, it, onTestFinished } from 'vitest';
import { doctor } from '../support/doctor.ts';
import { TestEtcd } from '../support/etcd.ts';
import { InProcessCluster } from '../support/in-process-cluster.ts';
import { soon } from '../support/wait.ts';

it('accepts three zones and three members of etcd, and warns of a member that is down', async () => {
  const etcd = await TestEtcd.start();
  onTestFinished(() => etcd.stop());
  const site = new InProcessCluster();
  const topology = `etcd://${etcd.members.map(({ address }) => address).join(',')}`;
  for (const zone of ['a', 'b']) await site.router(`r-${zone}`, { topology, zone, initialNodes: 3 });
  for (const zone of ['a', 'b', 'c']) await site.startNodes(['r-a', 'r-b'], [`n-${zone}`], { zone });
  await site.waitUntilSettled('r-b');
  const findings = async (): Promise<string> => (await doctor('--url', site.url('r-b'))).lines;
  await soon(async () => {
    const lines = await findings();
    expect(lines).toContain('ok etcd: All 3 members');
    expect(lines).toContain('ok zones: Every partition keeps its quorum');
    expect(lines).toContain('ok clock: The clocks of 5 processes');
  });
  const member = etcd.members[0]!;
  await etcd.kill(member);
  await soon(async () => {
    const lines = await findings();
    expect(lines).toContain(`warning etcd: The etcd member at ${member.address} serves no requests`);
    expect(lines).not.toContain('ok etcd');
  });
});
