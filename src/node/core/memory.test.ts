/** Tests that the memory stays bounded (G9) when small requests and log entries refer to large values. */
import { describe, expect, it, vi } from 'vitest';
import { CoreFixture } from '../../../test/support/fixtures/core-fixture.ts';
import { keysOf, putItem, TransactionFixture } from '../../../test/support/fixtures/transaction-fixture.ts';
import { slabsKeptBy, survivorsOf, withinMessage } from '../../../test/support/shared-buffers.ts';
import { NO_BYTES, toLatin1 } from '../../common/bytes/bytes.ts';
import { RowBatch } from '../../common/bytes/row-batch.ts';
import {
  PAGE_READS_MAX,
  PREFETCHED_BYTES_MAX,
  REWRITTEN_BYTES_MAX,
  SNAPSHOT_WRITE_BYTES_MAX,
  WAL_READS_MAX,
} from '../../common/limits.ts';
import { createRandom } from '../../common/random.ts';
import { LINEARIZABLE_GET, type Request, type WatchOperation } from '../../wire/protocol/index.ts';
import { BORROWED_BYTES_MAX } from '../../wire/protocol/request-buffers.ts';
import { EntrySlabs } from './state/entry-slabs.ts';
import { TABLE_OUTCOMES, tableOf } from './state/layout.ts';
import { holdsLargeValue, Outcomes } from './state/outcomes.ts';
import { WriteThrottle } from './transfers/index.ts';

const MIB = 1024 * 1024;
const VALUE = Buffer.alloc(MIB, 7);
const range = (length: number): number[] => Array.from({ length }, (_, at) => at + 1);
const WATCH: WatchOperation = {
  partition: 0,
  after: 0,
  now: false,
  from: NO_BYTES,
  to: NO_BYTES,
  allKeyspaces: false,
  keysOnly: false,
  bytesMax: MIB,
  waitMs: 0,
};

/** Starts nodes whose stores have the large values `k1`, `k2` and so on. */
function filled(ids: string[], count: number): CoreFixture {
  const fixture = new CoreFixture(ids, { random: createRandom(1).next });
  fixture.lead('a', 1);
  for (const sequence of range(count)) {
    fixture.put('a', { sequence }, VALUE);
    fixture.pump();
  }
  fixture.advance(200);
  return fixture;
}

describe('renewals of large values', () => {
  const KEYS = 60;
  const renew = (fixture: CoreFixture, keyOf: (at: number) => string): number[] =>
    range(KEYS).map((at) => {
      const touch = { operation: 'touch', put: null, touch: { ttlMs: 60_000 } } as const;
      return fixture.put('a', { sequence: KEYS + at, key: Buffer.from(keyOf(at)), ...touch });
    });

  it('keep few values in memory while they are not committed', () => {
    const fixture = filled(['a', 'b'], KEYS);
    fixture.node('b').fsyncs = false;
    const ids = renew(fixture, (at) => `k${at}`);
    fixture.advance(100);
    for (const { core } of fixture.nodes)
      expect(core.host.valueBudget.fetchedBytes).toBe(PREFETCHED_BYTES_MAX);
    fixture.node('b').fsyncs = true;
    fixture.advance(500);
    expect(ids.map((id) => fixture.outcome('a', id))).toEqual(ids.map(() => 'quorum'));
    for (const { core, rows } of fixture.nodes) {
      expect(core.host.valueBudget).toMatchObject({ fetchedBytes: 0, rewrittenBytes: 0 });
      expect([...rows.values()].filter(({ length }) => length > MIB)).toHaveLength(KEYS);
    }
  });

  it.each([
    ['many keys', (at: number) => `k${at}`],
    ['one key', () => 'k1'],
  ])('of %s wait for a slow store', (_, keyOf) => {
    const fixture = filled(['a'], KEYS);
    const node = fixture.node('a');
    node.storeWrites = false;
    const ids = renew(fixture, keyOf);
    const answered = (): number => ids.filter((id) => fixture.outcome('a', id) === 'quorum').length;
    fixture.advance(200);
    expect(answered()).toBe(REWRITTEN_BYTES_MAX / MIB);
    node.resumeWrites();
    fixture.advance(200);
    expect(answered()).toBe(KEYS);
  });

  it('do not starve the renewals of another partition', () => {
    const fixture = new TransactionFixture();
    fixture.lead('a', 2, fixture.nodes, 1);
    fixture.leaders[1] = 'a';
    const [[busy], [other]] = [keysOf(0), keysOf(1)];
    for (const key of [busy, other]) fixture.write(key, 'v'.repeat(MIB));
    fixture.advance(200);
    const node = fixture.node('a');
    node.storeWrites = false;
    const touch = { operation: 'touch', touch: { ttlMs: 60_000 } } as const;
    const flood = range(100).map(() => fixture.sendFor(busy, touch));
    const id = fixture.sendFor(other, touch);
    expect(fixture.summary(id)).toBe('waiting');
    node.resumeWrites();
    fixture.advance(200);
    const order = node.replies.map((reply) => reply.id).filter((each) => each >= flood[0]!);
    expect(order).toHaveLength(flood.length + 1);
    expect(order.indexOf(id)).toBeLessThan(flood.length / 2);
  });

  it('are all decided when many partitions have a backlog, and take turns entry by entry', () => {
    const partitions = 16;
    const fixture = new CoreFixture(['a'], { partitions, random: createRandom(1).next });
    for (const at of range(partitions)) fixture.lead('a', 1, fixture.nodes, at - 1);
    const { core } = fixture.node('a');
    core.host.valueBudget.countRewritten(REWRITTEN_BYTES_MAX);
    for (const { leader } of core.host.leaderships())
      for (const sequence of range(600))
        leader.append(
          { kind: 'touch', key: Buffer.of(0, 1), expiresAt: 0, condition: { kind: 'none' } },
          { client: 'c'.repeat(16), sequence, lowWater: sequence, sessionTime: leader.clock },
        );
    fixture.pump();
    const backlogs = (): number[] =>
      [...core.host.replicas.byPartition.values()].map(
        ({ log, machine }) => log.lastIndex - machine.decidedIndex,
      );
    expect(backlogs()).toEqual(range(partitions).map(() => 600));
    core.host.valueBudget.countRewritten(-REWRITTEN_BYTES_MAX);
    fixture.pump();
    expect(backlogs()).toEqual(range(partitions).map(() => 0));
  });

  it('give their memory back when the replica is dropped', () => {
    const fixture = filled(['a'], KEYS);
    const node = fixture.node('a');
    node.storeWrites = false;
    renew(fixture, (at) => `k${at}`);
    fixture.advance(200);
    node.driver.shutDown('in a test');
    node.resumeWrites();
    expect(node.core.host.valueBudget).toMatchObject({ fetchedBytes: 0, rewrittenBytes: 0 });
  });
});

describe('pages of one row', () => {
  const page = (view?: string): Partial<Request> => ({
    operation: 'scan',
    put: null,
    scan: { partition: 0, cursor: NO_BYTES, bytesMax: 1, allKeyspaces: false, ...(view && { view }) },
  });

  it.each(['the decided state', 'a read view'])(
    'of %s are read a few at a time, unless cancelled',
    (source) => {
      const fixture = filled(['a'], 1);
      const node = fixture.node('a');
      const opening = page();
      fixture.put('a', { sequence: 0, ...opening, scan: { ...opening.scan!, viewUse: 'VIEW_OPEN' } });
      fixture.pump();
      const view = source === 'a read view' ? node.replies.at(-1)!.rows!.view : undefined;
      const store = vi.spyOn(node.core.host, 'store');
      const count = (kind: string): number =>
        store.mock.calls.filter(([effect]) => effect.kind === kind).length;
      node.disk = false;
      const ids = range(3 * PAGE_READS_MAX).map(() => fixture.put('a', { sequence: 0, ...page(view) }));
      fixture.pump();
      expect(count('openView') + count('readView')).toBe(PAGE_READS_MAX);
      for (const id of ids.slice(2 * PAGE_READS_MAX)) node.core.host.requests.cancel(1, id);
      node.disk = true;
      fixture.pump();
      expect(count('readView')).toBe(2 * PAGE_READS_MAX);
      expect(node.replies.filter(({ id, rows }) => ids.includes(id) && rows)).toHaveLength(
        2 * PAGE_READS_MAX,
      );
    },
  );
});

describe('the outcome of a transaction’s part', () => {
  /** Commits transactions whose parts in partition 1 are all prepared before the first one is finished. */
  function finished(valueBytes: number): TransactionFixture {
    const fixture = new TransactionFixture();
    const home = fixture.node('c');
    home.fsyncs = false;
    for (const [at, key] of keysOf(1).entries())
      fixture.transact([putItem(keysOf(2)[at]!, 'home'), putItem(key, 'v'.repeat(valueBytes))]);
    home.fsyncs = true;
    fixture.advance(300);
    return fixture;
  }

  it.each([
    [MIB, true],
    [900, false],
  ])('with a value of %i bytes goes to the value log: %s', (valueBytes, expected) => {
    const rows = [...finished(valueBytes).node('b').rows]
      .map(([name, value]) => ({ key: Buffer.from(name, 'latin1'), value }))
      .filter(({ key, value }) => tableOf(key) === TABLE_OUTCOMES && value.length > valueBytes);
    expect(rows.map((row) => holdsLargeValue(RowBatch.of([row]), 0))).toEqual(keysOf(1).map(() => expected));
  });

  it('leaves the memory although its small entry is kept for a follower', () => {
    const fixture = new TransactionFixture();
    fixture.cut.add('a');
    fixture.transact([putItem(keysOf(2)[0], 'home'), putItem(keysOf(1)[0], 'v'.repeat(MIB))]);
    fixture.advance(300);
    const { log, machine } = fixture.node('b').core.host.replicas.byPartition.get(1)!;
    expect(log.firstInMemory).toBeLessThanOrEqual(log.lastIndex);
    expect(machine.outcomes.bytes).toBe(0);
  });

  it('is read for a watch one page at a time, and no change is lost', () => {
    const fixture = finished(MIB);
    const store = vi.spyOn(fixture.node('b').core.host, 'store');
    const keys: string[] = [];
    for (let after = 0, more = true; more;) {
      store.mockClear();
      const id = fixture.send(1, { operation: 'watch', watch: { ...WATCH, partition: 1, after } });
      const { changes } = fixture.reply(id)!;
      expect(store.mock.calls.filter(([{ kind }]) => kind === 'readView')).toHaveLength(1);
      keys.push(...changes!.changes.map(({ key, value }) => `${toLatin1(key)} ${value.length}`));
      [after, more] = [changes!.index, changes!.more === true];
    }
    expect(keys).toEqual(keysOf(1).map((key) => `${key} ${MIB}`));
  });
});

it('a change without its value does not keep the log entry in memory', () => {
  const fixture = filled(['a'], 1);
  fixture.put('a', { sequence: 0, operation: 'watch', put: null, watch: { ...WATCH, keysOnly: true } });
  fixture.pump();
  const { key } = fixture.node('a').replies.at(-1)!.changes!.changes[0]!;
  expect(toLatin1(key)).toBe('k1');
  expect(key.buffer.byteLength).toBeLessThan(MIB / 8);
});

it('a throttled write is dropped when it is cancelled', () => {
  const fixture = filled(['a'], 0);
  const { core, driver } = fixture.node('a');
  const { writes } = driver.leadership!;
  writes.throttle = new WriteThrottle();
  vi.spyOn(writes.throttle, 'tryAcquire').mockReturnValue(false);
  core.host.requests.cancel(1, fixture.put('a', { sequence: 1 }, VALUE));
  writes.tick();
  writes.throttle = null;
  expect(writes.isIdle).toBe(true);
});

describe('a node that returns to many partitions', () => {
  /** Lets `c` miss a write of each partition, which `a` no longer has in memory. */
  function behind(partitions: number): CoreFixture {
    const fixture = new CoreFixture(['a', 'b', 'c'], { partitions, random: createRandom(1).next });
    for (const at of range(partitions)) fixture.lead('a', 1, fixture.nodes, at - 1);
    fixture.cut.add('c');
    for (const { leader } of fixture.node('a').core.host.leaderships())
      leader.append(
        {
          kind: 'put',
          key: Buffer.of(0, 1),
          value: VALUE,
          codec: 1,
          expiresAt: 0,
          condition: { kind: 'none' },
        },
        { client: 'c'.repeat(16), sequence: 1, lowWater: 1, sessionTime: leader.clock },
      );
    fixture.advance(300);
    return fixture;
  }
  const appliedIndexes = (fixture: CoreFixture, id: string): number[] =>
    [...fixture.node(id).core.host.replicas.byPartition.values()].map(({ machine }) => machine.appliedIndex);

  it('makes the leader read only some of their logs at a time', () => {
    const fixture = behind(WAL_READS_MAX + 4);
    const leader = fixture.node('a');
    leader.walReads = false;
    fixture.cut.clear();
    fixture.advance(1_000);
    expect(leader.waitingWalReads).toHaveLength(WAL_READS_MAX);
    leader.resumeWalReads();
    fixture.advance(1_000);
    expect(appliedIndexes(fixture, 'c')).toEqual(appliedIndexes(fixture, 'a'));
  });

  it('takes only as many snapshot chunks as its store can write', () => {
    const fixture = behind(SNAPSHOT_WRITE_BYTES_MAX / MIB + 4);
    const node = fixture.node('c');
    fixture.node('a').wal.length = 0;
    node.storeWrites = false;
    fixture.cut.clear();
    fixture.advance(4_000);
    expect(Math.floor(node.core.host.valueBudget.snapshotBytes / MIB)).toBe(SNAPSHOT_WRITE_BYTES_MAX / MIB);
    node.resumeWrites();
    fixture.advance(4_000);
    expect(appliedIndexes(fixture, 'c')).toEqual(appliedIndexes(fixture, 'a'));
    expect(node.core.host.valueBudget.snapshotBytes).toBe(0);
  });
});

describe('shared buffers', () => {
  const MESSAGE_BYTES = BORROWED_BYTES_MAX / 4;
  const GET = { operation: 'get', put: null, get: LINEARIZABLE_GET } as const;

  /** Starts a leader whose followers no longer answer, so that requests wait. */
  function cutOff(): CoreFixture {
    const fixture = filled(['a', 'b', 'c'], 0);
    fixture.cut.add('b').add('c');
    return fixture;
  }

  it('keeps a bounded number of the messages of waiting requests, and no slab for the other requests', async () => {
    const fixture = cutOff();
    const messages: WeakRef<ArrayBufferLike>[] = [];
    const slabs = await slabsKeptBy(20, (at) => {
      const [key] = withinMessage(messages, MESSAGE_BYTES, `k${at}`);
      fixture.put('a', { sequence: at + 1, key: key!, ...GET });
      fixture.pump();
    });
    expect(fixture.node('a').core.host.requests.size).toBe(20);
    expect(await survivorsOf(messages)).toBeLessThanOrEqual(4);
    expect(slabs).toBeLessThanOrEqual(4);
  });

  it('keeps neither the message nor a slab for a waiting watch', async () => {
    const fixture = filled(['a'], 0);
    const after = fixture.node('a').replica.machine.decidedIndex;
    const messages: WeakRef<ArrayBufferLike>[] = [];
    const slabs = await slabsKeptBy(20, (at) => {
      const [from, to] = withinMessage(messages, 1_000, `k${at}`, at % 2 === 0 ? 'l' : '');
      const watch = { ...WATCH, after, from: from!, to: to!, waitMs: 10_000 };
      fixture.put('a', { sequence: 0, key: NO_BYTES, operation: 'watch', put: null, watch });
      fixture.pump();
    });
    expect(fixture.node('a').core.host.requests.size).toBe(20);
    expect([slabs, await survivorsOf(messages)]).toEqual([0, 0]);
  });

  it('keeps at most one slab for the entries and outcomes of a log', async () => {
    const log = new EntrySlabs();
    const outcomes = new Outcomes(0, null);
    const slabs = await slabsKeptBy(20, (at) => {
      const start = log.allocate(2_000);
      log.push(log.newest, start, start + 2_000, 2_000 * at);
      outcomes.set(at + 1, Buffer.from([0, 0]));
    });
    expect([slabs, log.length, outcomes.bytes]).toEqual([1, 20, 40]);
  });
});
