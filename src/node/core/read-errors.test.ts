/** A disk read that fails without damage, as when the process has no file descriptors left, is repeated later. */
import { describe, expect, it } from 'vitest';
import { type BenchNode, CoreBench } from '../../../test/support/fixtures/core-bench.ts';
import { DiskError } from '../../disk/disk.ts';

const EMFILE = new DiskError('EOTHER', 'EMFILE: too many open files');
const INCREMENT = {
  key: Buffer.from('n'),
  operation: 'increment',
  increment: { delta: 1, ttlMs: 0 },
} as const;

function leading(): CoreBench {
  const bench = new CoreBench(['a', 'b', 'c']);
  bench.lead('a', 1);
  bench.advance(200);
  return bench;
}

/** Returns a cluster in which `c` has just returned, and lacks entries that are no longer in the leader's memory. */
function behind(): CoreBench {
  const bench = leading();
  bench.cut.add('c');
  for (let sequence = 1; sequence <= 4; sequence++) bench.put('a', { sequence }, Buffer.alloc(512 * 1024));
  bench.advance(200);
  bench.cut.clear();
  return bench;
}

/** Lets the reads of a node fail for a second. Expects one warning and no damage. */
function failReads(bench: CoreBench, node: BenchNode, kind: 'walReadError' | 'storeReadError'): void {
  node[kind] = EMFILE;
  bench.advance(1_000);
  node[kind] = null;
  expect(node.events.filter(({ event }) => event === 'read_failed')).toMatchObject([
    { level: 'warn', reason: expect.stringContaining('EMFILE') },
  ]);
  expect(node.replica.usable).toBe(true);
}

describe('after a read has failed for a while', () => {
  it.each([
    ['the log', 'walReadError'],
    ['a snapshot', 'storeReadError'],
  ] as const)('a follower catches up from %s', (source, kind) => {
    const bench = behind();
    const [a, , c] = bench.trio;
    if (source === 'a snapshot') a.wal.length = 0;
    failReads(bench, a, kind);
    expect(c.replica.log.lastIndex).toBe(1);
    bench.advance(3_000);
    expect(c.replica.machine.appliedIndex).toBe(a.replica.log.lastIndex);
  });

  it('a write that depends on the stored value is decided', () => {
    const bench = leading();
    const id = bench.put('a', { sequence: 1, ...INCREMENT });
    failReads(bench, bench.node('a'), 'storeReadError');
    expect(bench.outcome('a', id)).toBe('none');
    bench.advance(40);
    expect(bench.outcome('a', id)).toBe('quorum');
  });

  it('a retry gets the stored result', () => {
    const bench = leading();
    const node = bench.node('a');
    bench.put('a', { sequence: 1, ...INCREMENT });
    bench.advance(300);
    bench.put('a', { sequence: 1, ...INCREMENT });
    failReads(bench, node, 'storeReadError');
    expect(node.replies.at(-1)!.failure).toMatchObject({ code: 'UNAVAILABLE', outcome: 'unknown' });
    bench.put('a', { sequence: 1, ...INCREMENT });
    bench.pump();
    expect(node.replies.at(-1)!.receipt).toMatchObject({ duplicate: true, counter: 1 });
  });

  it('a value expires', () => {
    const bench = leading();
    const node = bench.node('a');
    bench.put('a', { sequence: 1, put: { value: Buffer.from('v'), codec: 1, ttlMs: 500 } });
    bench.advance(200);
    const isStored = (): boolean => [...node.rows.keys()].some((name) => name.endsWith('k1'));
    failReads(bench, node, 'storeReadError');
    expect(isStored()).toBe(true);
    bench.advance(1_000);
    expect(isStored()).toBe(false);
  });
});

it.each(['EIO', 'ENOENT'] as const)(
  '%s while the log is read for a follower marks the replica as damaged',
  (code) => {
    const bench = behind();
    bench.node('a').walReadError = new DiskError(code, 'injected');
    bench.advance(1_000);
    expect(bench.node('a').replica.usable).toBe(false);
  },
);
