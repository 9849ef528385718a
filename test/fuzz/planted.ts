/** Readers with deliberate faults, which the fuzzer has to find. */
import { RingkeepError } from '../../src/common/errors.ts';
import type { Target, Targets } from './target.ts';

const SAMPLE = Buffer.from('\x03abc');
const kept: unknown[] = [];

/** The fault shows with anything but the sample. */
function planted(fault: Target['read']): Target {
  return { samples: () => [SAMPLE], read: (bytes) => bytes.equals(SAMPLE) || fault(bytes) };
}

export const TARGETS: Targets = {
  crash: planted(async (bytes) => {
    if (bytes.length < 2) throw new RingkeepError('INVALID_ARGUMENT', 'too short');
    return bytes.readUInt8(bytes[0]!);
  }),
  'heap-leak': planted(() => kept.push(new Array(20_000).fill(0.5))),
  'buffer-leak': planted(() => kept.push(Buffer.alloc(100_000))),
  garbage: planted(() => [new Array(20_000).fill(0.5), Buffer.alloc(100_000)]),
  allocation: planted(() => Buffer.allocUnsafe(100 << 20)),
  unhandled: planted(() => void Promise.reject(new TypeError('nobody waits'))),
  loop: planted(() => {
    for (;;);
  }),
};
