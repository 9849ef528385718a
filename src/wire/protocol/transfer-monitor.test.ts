/** Tests which requests make a stream count as uploading, during which its attempts do not time out. */
import { describe, expect, it } from 'vitest';
import { putRequest } from '../../../test/support/fixtures/wire.ts';
import { NO_BYTES } from '../../common/bytes/bytes.ts';
import type { Request } from './messages.ts';
import { TransferMonitor } from './transfer-monitor.ts';

const silentMonitor = (): TransferMonitor => new TransferMonitor({ pollInbound: () => 'nothing' });

function isUploading(monitor: TransferMonitor, now: number): boolean {
  monitor.poll(now);
  return monitor.movedAt === now;
}

function subscriptionTo(count: number): Request {
  const bounds = { from: Buffer.from('a'), to: Buffer.from('b') };
  const ranges = Array.from({ length: count }, () => ({ keyspace: 'jobs', ...bounds, keysOnly: false }));
  const limits = { allKeyspaces: false, keysOnly: true, bytesMax: 0, waitMs: 1_000 };
  const watch = { partition: 0, after: 0, now: false, ...bounds, ...limits };
  return { ...putRequest(1, NO_BYTES), watch: { ...watch, subscription: { ranges, removed: [] } } };
}

describe('a silent stream', () => {
  it('is uploading until a reply shows that 8 KiB of requests have arrived', () => {
    const monitor = silentMonitor();
    for (let id = 1; id <= 8; id++) {
      expect(isUploading(monitor, id)).toBe(false);
      monitor.recordSent(id, 1_024);
    }
    monitor.recordReply(7);
    expect(isUploading(monitor, 9)).toBe(true);
    monitor.recordReply(8);
    expect(isUploading(monitor, 10)).toBe(false);
  });

  it('is not uploading because of answered requests, although one is always open', () => {
    const monitor = silentMonitor();
    for (let id = 1; id <= 100; id++) {
      monitor.recordSent(id, 1_024);
      monitor.recordReply(id - 1);
      expect(isUploading(monitor, id)).toBe(false);
    }
  });

  it.each([
    [20, false],
    [1_000, true],
  ])('with a subscription to %i ranges is uploading: %s', (count, expected) => {
    const monitor = silentMonitor();
    monitor.recordRequest(subscriptionTo(count));
    expect(isUploading(monitor, 1)).toBe(expected);
  });
});
