/** `ringkeep chaos --secure`: faults take effect through TLS, certificates are renewed, and a running secure cluster can be named. */
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { prepareProcesses } from '../../lab/chaos/cluster/index.ts';
import type { ChaosSummary } from '../../lab/chaos/summary.ts';
import { forceFloodRefusal, SLACK } from '../support/chaos-run.ts';
import { runCommand } from '../support/command.ts';

const TIMEOUT_MS = 180_000;

it('keeps its guarantees while certificates are renewed', { timeout: TIMEOUT_MS }, async () => {
  forceFloodRefusal();
  const { status, stdout, stderr } = await runCommand(
    [
      'chaos',
      '--secure',
      '--faults',
      'clients,kill',
      '--rounds',
      '4',
      '--seconds',
      '120',
      '--seed',
      '1',
      ...SLACK,
      '--json',
    ],
    { timeoutMs: TIMEOUT_MS },
  );
  expect(status, stderr + stdout).toBe(0);
  expect(stderr).toContain('"url":"ringkeeps://');
  const { rulings, kinds, totals, certificates, transactions } = JSON.parse(stdout) as ChaosSummary;
  expect(kinds.map(({ kind }) => kind)).toEqual(['flood', 'half-open-clients', 'kill', 'slow-reader']);
  expect(totals.unconfirmed, stderr).toBe(0);
  const held = rulings.filter(({ result }) => result === 'held').map(({ guarantee }) => guarantee);
  expect(held).toEqual(
    expect.arrayContaining(['G1', 'G2', 'G4', 'G9', 'G11', 'ranges', 'recovery', 'secure']),
  );
  expect(transactions.snapshots).toBeGreaterThan(0);
  expect(certificates!.renewals).toBeGreaterThan(1);
  expect(certificates!.takenUp).toBeGreaterThan(certificates!.renewals);
});

it('works on a running secure cluster, and prints no token', { timeout: TIMEOUT_MS }, async () => {
  const cluster = await prepareProcesses({ partitions: 3, secure: true });
  onTestFinished(() => cluster.stop());
  await cluster.start();
  await cluster.whenHealthy();
  const authority = cluster.ca!;
  const rights = ['read', 'write', 'watch', 'administer'] as const;
  await authority.createWorkloadUser(cluster.router.address, [{ rights, keyspace: null, prefix: '' }]);
  const token = authority.access.token as string;
  const [html, history] = [join(cluster.directory, 'page'), join(cluster.directory, 'history')];
  const what = ['--faults', 'slow-reader', '--rounds', '1', '--html', html, '--history', history, '--json'];
  const { status, stdout, stderr } = await runCommand(
    ['chaos', '--url', `${cluster.url}?token=${token}`, ...what],
    { timeoutMs: TIMEOUT_MS, env: { ...process.env, RINGKEEP_CA: authority.files.ca } },
  );
  expect(status, stderr + stdout).toBe(0);
  expect(JSON.parse(stdout)).toMatchObject({ totals: { faults: 1, unconfirmed: 0 } });
  expect(stdout).toContain(`--url ${cluster.url}?token=***`);
  expect(stderr).not.toContain('"event":"left"');
  for (const text of [stdout, stderr, await readFile(html, 'utf8'), await readFile(history, 'utf8')])
    expect(text.includes(token)).toBe(false);
});
