/** Tests when a certificate renewal counts as loaded, and when as missed. */
import { expect, it } from 'vitest';
import { eventually } from '../../../test/support/wait.ts';
import { CertificateRenewer } from './certificate-renewer.ts';

const TIMING = { pauseMs: 60_000, pollMs: 1, pollsMax: 3 };
const [OLD, NEW] = [1_000, 2_000];

/** Starts one renewal for one process, which presents the result of `show` at each poll. */
function startRenewer(show: (look: number, member: { pid: number }) => number | null) {
  const member = { name: 'n1', address: '', pid: 7 };
  let looks = 0;
  const authority = { renew: async () => NEW, fetchServedExpiry: async () => show(++looks, member) };
  return { renewals: new CertificateRenewer(authority, () => [member], TIMING), looks: () => looks };
}

it('counts a process that eventually presents the new certificate', async () => {
  const { renewals } = startRenewer((look) => (look < 3 ? OLD : NEW));
  expect(await renewals.stop()).toEqual({ renewals: 1, takenUp: 1, missed: [] });
});

it('names a process that keeps presenting the old one, or presents none at the end', async () => {
  expect((await startRenewer(() => OLD).renewals.stop()).missed).toEqual([
    'n1 serves an older certificate after renewal 1',
  ]);
  expect((await startRenewer(() => null).renewals.stop()).missed).toEqual([
    'n1 serves no certificate after renewal 1',
  ]);
});

it('waits for a process that does not answer for a while', async () => {
  const { renewals, looks } = startRenewer((look) => (look < 10 ? null : NEW));
  await eventually('ten checks', () => looks() === 10);
  expect(await renewals.stop()).toEqual({ renewals: 1, takenUp: 1, missed: [] });
});

it('does not count a process that has restarted', async () => {
  const { renewals } = startRenewer((_, member) => {
    member.pid = 8;
    return NEW;
  });
  expect(await renewals.stop()).toEqual({ renewals: 1, takenUp: 0, missed: [] });
});
