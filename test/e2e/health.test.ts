/** Health reports the faults of real processes that stop no heartbeat. */
import { expect, it, onTestFinished } from 'vitest';
import { TamperedCalls } from '../../lab/chaos/os/index.ts';
import { connect } from '../../src/client/index.ts';
import { prepareCluster } from '../support/processes.ts';
import { eventually } from '../support/wait.ts';

/** Longer than the test. Detaching ends the delay. */
const HANG = { calls: ['fsync', 'fdatasync'], how: 'delay_enter=600s' };

it.each([
  { victim: 'the leader', ignoreSickNodes: false, isReplaced: true },
  { victim: 'the leader', ignoreSickNodes: true, isReplaced: false },
  { victim: 'both followers', ignoreSickNodes: false, isReplaced: false },
])(
  'reports a hung disk of $victim, and its recovery (ignoreSickNodes: $ignoreSickNodes)',
  async ({ victim, ignoreSickNodes, isReplaced }) => {
    const cluster = await prepareCluster({ partitions: 1 });
    await cluster.start();
    const leader = (await cluster.whenHealthy()).records[0]!.leader!.node;
    await cluster.moves({ order: 'MOVES_CONFIGURE', settings: { ignoreSickNodes } });
    const db = await connect(cluster.url);
    onTestFinished(() => db.destroy());
    await db.put('key', 1);
    const whenProblemsAre = (expected: readonly string[]) =>
      eventually(expected.join(', '), async (notYet) => {
        const { health, problems } = await db.admin.health();
        const found = [health, ...problems.map(({ kind, subject = '' }) => `${kind} ${subject}`.trim())];
        return found.join() === expected.join() || notYet(JSON.stringify(problems));
      });

    const victims = cluster.nodes.filter(({ name }) => (name === leader) === (victim === 'the leader'));
    const hangs = await Promise.all(victims.map(({ pid }) => TamperedCalls.attach(pid, HANG)));
    const release = async () => void (await Promise.all(hangs.map((hang) => hang.detach())));
    onTestFinished(release);
    await expect(db.put('key', 2, { timeoutMs: 1_000 })).rejects.toMatchObject({ code: 'DEADLINE_EXCEEDED' });
    await whenProblemsAre([
      ...(isReplaced ? ['degraded', `node_avoided ${leader}`] : ['unavailable', 'partitions_unavailable']),
      'partitions_under_replicated',
      ...victims.map(({ name }) => `disk_stalled ${name}`),
    ]);

    await release();
    await whenProblemsAre(['healthy']);
    await db.put('key', 3);
  },
);
