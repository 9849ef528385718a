/** A store may revoke the view of a client, a scrub or a snapshot at any time, and the cluster copes with each. */
import { expect, it, onTestFinished, vi } from 'vitest';
import { RingkeepError } from '../../src/common/errors.ts';
import { RangeClient } from './clients/range-client.ts';
import { drawOnly } from './features.ts';
import { findUnreached } from './reach.ts';
import { simulate } from './run.ts';
import { onlyFaults } from './shrink.ts';

const READERS = { ...drawOnly(), rangeReaders: true, shape: { nodes: 4, clients: 1 } };

it('ends read views with VIEW_GONE, and starts scrubs and snapshots again', async () => {
  const faults = { ...onlyFaults(['wipe', 'move']), revokeViews: 15 };
  const purposes = ['scrub', 'snapshot'];
  const unreached = await findUnreached(['view revoked', ...purposes], async (seed) => {
    const revoked = new Map<string, number>();
    const print = (line: string): void => {
      if (line.includes('view_revoked'))
        for (const purpose of purposes) if (line.includes(purpose)) revoked.set(purpose, 1);
    };
    const { counts } = await simulate(seed, { ...READERS, faults, faultEveryMs: 75, print });
    return new Map([...counts, ...revoked]);
  });
  expect(unreached).toEqual([]);
}, 300_000);

it('lets a view end whose client has closed it without getting the reply', async () => {
  const { scan } = RangeClient.prototype;
  const spy = vi.spyOn(RangeClient.prototype, 'scan').mockImplementation(function (
    this: RangeClient,
    operation,
    timeoutMs,
    done,
  ) {
    const loseReply = (): void => done(null, new RingkeepError('DEADLINE_EXCEEDED', 'the reply was lost'));
    scan.call(this, operation, timeoutMs, operation.viewUse === 'VIEW_CLOSE' ? loseReply : done);
  });
  onTestFinished(() => spy.mockRestore());
  const options = { ...READERS, faults: onlyFaults([]), faultMs: 1_000 };
  expect(await findUnreached(['view gone after an unanswered close'], options)).toEqual([]);
});
