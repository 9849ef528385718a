/**
 * Tests nodes that join, are replaced or are lost permanently during a run, both alone and while other
 * processes, including the controller, are killed, paused and cut off. Every move must finish, and the
 * guarantees must hold.
 */
import { describe, expect, it } from 'vitest';
import type { ChaosSummary } from '../../lab/chaos/summary.ts';
import { SLACK } from '../support/chaos-run.ts';
import { runCommand } from '../support/command.ts';

const TIMEOUT_MS = 420_000;

async function chaos(...args: string[]): Promise<ChaosSummary> {
  const { status, stdout, stderr } = await runCommand(['chaos', ...args, ...SLACK, '--json'], {
    timeoutMs: TIMEOUT_MS - 10_000,
  });
  expect(status, stderr + stdout).toBe(0);
  return JSON.parse(stdout.trim()) as ChaosSummary;
}

describe('nodes that come and go', () => {
  it('one at a time: replicas move, and no write is lost at any level', {
    timeout: TIMEOUT_MS,
  }, async () => {
    const faults = ['--faults', 'join,drain,replace,lose', '--rounds', '4', '--seconds', '300'];
    const { verdict, rulings, faults: met, totals } = await chaos(...faults, '--seed', '1');
    expect(verdict).toBe('held');
    expect(new Set(met.map(({ kind }) => kind))).toEqual(new Set(['join', 'drain', 'replace', 'lose']));
    for (const { kind, proof, problem } of met) expect(proof, `${kind}: ${problem}`).not.toBe('');
    const results = new Map(rulings.map(({ guarantee, result }) => [guarantee, result]));
    for (const guarantee of ['G1', 'G2', 'G7', 'recovery'] as const)
      expect(results.get(guarantee), guarantee).toBe('held');
    expect(totals.operations).toBeGreaterThan(1_000);
  });

  it('after a node was sick, without waiting for its probation', { timeout: TIMEOUT_MS }, async () => {
    const plan = ['--faults', 'split-peers,drain', '--rounds', '4', '--seconds', '300', '--seed', '1'];
    const { totals } = await chaos(...plan);
    expect(totals).toMatchObject({ faults: 4, unconfirmed: 0 });
  });

  it('during other faults', { timeout: TIMEOUT_MS }, async () => {
    const faults = ['--faults', 'join,drain,kill,kill-router,pause,split-one', '--mixed', '100'];
    // It plans join and kill, then drain and kill-router. Of two rounds by chance, neither may have a move.
    const { verdict, faults: met } = await chaos(
      ...faults,
      '--rounds',
      '2',
      '--seconds',
      '300',
      '--seed',
      '4',
    );
    expect(verdict).toBe('held');
    const rounds = new Map<number, Set<string>>();
    for (const { round, kind } of met) rounds.set(round, (rounds.get(round) ?? new Set()).add(kind));
    const moved = [...rounds.values()].filter((kinds) => kinds.has('join') || kinds.has('drain'));
    expect(moved.some((kinds) => kinds.size > 1)).toBe(true);
  });
});
