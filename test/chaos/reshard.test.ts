/** Tests splits of partitions during a chaos run, both alone and among other faults. */
import { expect, it } from 'vitest';
import type { ChaosSummary } from '../../lab/chaos/summary.ts';
import { SLACK } from '../support/chaos-run.ts';
import { runCommand } from '../support/command.ts';

const TIMEOUT_MS = 420_000;

/** Runs three rounds on a cluster of two partitions, each of which must add one. */
async function reshardThreeTimes(...flags: string[]): Promise<ChaosSummary> {
  const plan = ['--partitions', '2', '--rounds', '3', '--seconds', '300', '--seed', '1'];
  const { status, stdout, stderr } = await runCommand(['chaos', ...plan, ...flags, ...SLACK, '--json'], {
    timeoutMs: TIMEOUT_MS - 10_000,
  });
  expect(status, stderr + stdout).toBe(0);
  const summary = JSON.parse(stdout) as ChaosSummary;
  expect(summary.faults.filter(({ kind }) => kind === 'reshard').map(({ proof }) => proof)).toEqual([
    'partition 2 has taken over half of the keys of partition 0',
    'partition 3 has taken over half of the keys of partition 1',
    'partition 4 has taken over half of the keys of partition 0',
  ]);
  return summary;
}

it('splits partitions without a failed call or a long pause', { timeout: TIMEOUT_MS }, async () => {
  const { bounds } = await reshardThreeTimes('--faults', 'reshard');
  expect(bounds?.filter(({ round }) => round === 3)).toMatchObject([
    { what: 'failed operations', result: 'met' },
    { what: 'slowest write to the parent', result: 'met' },
    { what: 'slowest write to the child', result: 'met' },
  ]);
});

it('splits partitions of a secure cluster with etcd while nodes are killed', {
  timeout: TIMEOUT_MS,
}, async () => {
  const { bounds } = await reshardThreeTimes(
    '--faults',
    'reshard,kill',
    '--mixed',
    '100',
    '--etcd',
    '--secure',
  );
  expect(bounds).toEqual([]);
});
