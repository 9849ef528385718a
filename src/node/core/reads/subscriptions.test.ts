/** Tests the polls and reads of subscriptions at a leader. test/sim/sdk/watches.test.ts runs them with the SDK, amid faults. */
import { describe, expect, it } from 'vitest';
import { CoreFixture } from '../../../../test/support/fixtures/core-fixture.ts';
import { NO_BYTES } from '../../../common/bytes/bytes.ts';
import { KEY_BYTES_MAX, SUBSCRIPTION_BYTES_MAX, WATCH_PROGRESS_MS } from '../../../common/limits.ts';
import type { WatchedRange, WatchOperation, WatchSubscription } from '../../../wire/protocol/index.ts';
import { UNPOLLED_MS } from './subscriptions.ts';

function rangeOf(key: string, fields: Partial<WatchedRange> = {}): WatchedRange {
  const id = key.charCodeAt(0);
  return {
    keyspace: '',
    from: Buffer.from(key),
    to: Buffer.from(`${key}\0`),
    keysOnly: false,
    id,
    ...fields,
  };
}

/** A poll of the only log. */
interface Poll extends Partial<WatchSubscription> {
  readonly index: number;
  readonly joinedFrom?: number;
}

/** Three nodes, of which `a` leads the only partition. */
class Fixture extends CoreFixture {
  #sequence = 0;

  constructor() {
    super(['a', 'b', 'c']);
    this.lead('a', 1);
  }

  get end(): number {
    return this.node('a').replica.machine.decidedIndex;
  }

  write(...keys: string[]): void {
    for (const key of keys) {
      this.put('a', { sequence: ++this.#sequence, key: Buffer.from(key) }, Buffer.from('v'));
      this.pump();
    }
  }

  /** Lets the entries leave the leader's memory, which they do with the store's next batch. */
  evict(): void {
    this.advance(5_100);
    this.write('unrelated');
    this.advance(2_000);
  }

  /** Returns a function that returns the reply with its changes as text, the code of a failure, or undefined during the wait. */
  request(overrides: Partial<WatchOperation>, node = 'a') {
    const noRange = { from: NO_BYTES, to: NO_BYTES, allKeyspaces: false, keysOnly: true };
    const watch = {
      partition: 0,
      after: 0,
      now: false,
      ...noRange,
      bytesMax: 10_000,
      waitMs: 0,
      ...overrides,
    };
    const id = this.put(node, { sequence: 1_000, operation: 'watch', put: null, timeLeftMs: 10_000, watch });
    this.pump();
    return () => {
      const reply = this.node(node).replies.find((each) => each.id === id);
      if (!reply?.changes) return reply?.failure?.code;
      const { changes, index, news } = reply.changes;
      const texts = changes.map(({ key, value }) => `${Buffer.from(key)}=${Buffer.from(value)}`);
      return { changes: texts, index, ...news, ...news?.logs?.[0] };
    };
  }

  poll({ index, joinedFrom = 0, ...fields }: Poll, overrides: Partial<WatchOperation> = {}, node = 'a') {
    const logs = [{ partition: 0, modulus: this.node('a').replica.modulus, index, joinedFrom }];
    const sequence = (fields.base ?? 0) + 1;
    const subscription = { id: 'one', sequence, ranges: [], removed: [], logs, ...fields };
    return this.request({ waitMs: 9_000, subscription, ...overrides }, node);
  }
}

describe('a poll', () => {
  it('is answered with the changes of its ranges, and otherwise told its progress', () => {
    const fixture = new Fixture();
    const { end: index } = fixture;
    const lists = [[rangeOf('x'), rangeOf('k')], [rangeOf('y')], [rangeOf('k', { onlyIn: 2 })]];
    const [hit, other, otherLog] = lists.map((ranges, at) => fixture.poll({ id: `${at}`, ranges, index }));
    fixture.write('unrelated');
    expect(hit!()).toBeUndefined();
    fixture.write('k');
    expect(hit!()).toMatchObject({ changes: ['k=v'], index: index + 2, node: 'a', hasEnded: false });
    expect([other!(), otherLog!()]).toEqual([undefined, undefined]);
    fixture.advance(WATCH_PROGRESS_MS + 200);
    expect(other!()).toMatchObject({ changes: [], index: fixture.end });
  });

  it('has each change once, and its value only if a range wants that', () => {
    const fixture = new Fixture();
    const { end: index } = fixture;
    fixture.write('j', 'k');
    const ranges = [rangeOf('k'), rangeOf('a', { to: Buffer.from('z'), keysOnly: true })];
    expect(fixture.poll({ ranges, index })()).toMatchObject({ changes: ['j=', 'k=v'] });
  });

  it('needs only the ranges that were added or removed', () => {
    const fixture = new Fixture();
    const { end: index } = fixture;
    fixture.poll({ ranges: [rangeOf('j'), rangeOf('k')], index }, { waitMs: 0 });
    fixture.poll({ base: 1, ranges: [rangeOf('l')], removed: [rangeOf('j').id!], index }, { waitMs: 0 });
    fixture.write('j', 'k', 'l');
    expect(fixture.poll({ base: 2, index })()).toMatchObject({ changes: ['k=v', 'l=v'] });
  });

  it('gets the same changes again if the reply to the last one was lost', () => {
    const fixture = new Fixture();
    const { end: index } = fixture;
    fixture.poll({ ranges: [rangeOf('k')], index }, { waitMs: 0 });
    fixture.write('k');
    for (const sequence of [2, 3])
      expect(fixture.poll({ base: 1, sequence, index })()).toMatchObject({ changes: ['k=v'] });
  });

  it('searches the entries before a new range was added, if they are in memory', () => {
    const fixture = new Fixture();
    const { end: index } = fixture;
    fixture.poll({ ranges: [rangeOf('j')], index }, { waitMs: 0 });
    fixture.write('k', 'l');
    const joinedFrom = index + 1;
    const first = fixture.poll({ base: 1, ranges: [rangeOf('k')], index, joinedFrom });
    expect(first()).toMatchObject({ changes: ['k=v'], index: index + 2, refusesJoining: false });
    fixture.evict();
    const late = fixture.poll({ base: 2, ranges: [rangeOf('l')], index: index + 2, joinedFrom });
    expect(late()).toMatchObject({ changes: [], index: fixture.end, refusesJoining: true, hasEnded: false });
  });

  it('continues at the end of the log after a long pause, unless its ranges have changed before that', () => {
    const fixture = new Fixture();
    const { end: index } = fixture;
    for (const id of ['quiet', 'changed']) fixture.poll({ id, ranges: [rangeOf(id)], index }, { waitMs: 0 });
    fixture.write('x', 'changed');
    fixture.evict();
    const [quiet, changed] = ['quiet', 'changed'].map((id) =>
      fixture.poll({ id, base: 1, index }, { waitMs: 0 }),
    );
    expect(quiet!()).toMatchObject({ index: fixture.end, hasEnded: false });
    expect(changed!()).toMatchObject({ changes: [], index: index + 1, hasEnded: true });
  });

  it('ends at its page size, and the next one continues at once', () => {
    const fixture = new Fixture();
    const { end: index } = fixture;
    fixture.write('k', 'k');
    const first = fixture.poll({ ranges: [rangeOf('k')], index }, { bytesMax: 1 });
    expect(first()).toMatchObject({ changes: ['k=v'], index: index + 1 });
    expect(fixture.poll({ base: 1, index: index + 1 })()).toMatchObject({
      changes: ['k=v'],
      index: index + 2,
    });
  });

  it('is not served by a subscription that lacks earlier ranges, has had a later poll, or was forgotten', () => {
    const fixture = new Fixture();
    const { end: index } = fixture;
    fixture.poll({ sequence: 2, ranges: [rangeOf('k')], index }, { waitMs: 0 });
    expect(fixture.poll({ base: 3, index })()).toMatchObject({ isUnknown: true });
    expect(fixture.poll({ ranges: [rangeOf('j')], index })()).toMatchObject({ isUnknown: true });
    fixture.advance(UNPOLLED_MS + 200);
    expect(fixture.poll({ base: 2, index })()).toMatchObject({ isUnknown: true });
  });

  it('does not wait at a follower, or at a former leader', () => {
    const fixture = new Fixture();
    const poll = { ranges: [rangeOf('k')], index: fixture.end };
    expect(fixture.poll(poll, {}, 'b')()).toMatchObject({ index: poll.index, hasEnded: true });
    const reply = fixture.poll(poll);
    fixture.write('x');
    const { end } = fixture;
    fixture.lead('b', 2);
    expect(reply()).toMatchObject({ changes: [], index: end, hasEnded: true });
  });

  it('claims no changes for the joining watches of a log that it cannot serve', () => {
    const fixture = new Fixture();
    const { end } = fixture;
    fixture.write('k', 'x');
    const poll = { ranges: [rangeOf('k')], index: fixture.end, joinedFrom: end + 1 };
    expect(fixture.poll(poll, {}, 'b')()).toMatchObject({ changes: [], index: end, hasEnded: true });
  });

  it('leaves its changes to the next poll if the replies of one turn are too large', () => {
    const fixture = new Fixture();
    const { end: index } = fixture;
    const poll = (id: number, base = 0) => fixture.poll({ id: `${id}`, base, ranges: [rangeOf('k')], index });
    const replies = Array.from({ length: 100 }, (_, id) => poll(id));
    fixture.put('a', { sequence: 1, key: Buffer.from('k') }, Buffer.alloc(512 * 1024));
    fixture.pump();
    expect(replies.filter((reply) => (reply() as { index: number }).index > index)).toHaveLength(64);
    expect(poll(99, 1)()).toMatchObject({ index: index + 1 });
  });

  it('is refused beyond the memory of subscriptions, which is free again once they are forgotten', () => {
    const fixture = new Fixture();
    const from = Buffer.alloc(KEY_BYTES_MAX, 1);
    const ranges = Array.from({ length: 1_024 }, (_, id) => rangeOf('k', { from, to: from, id }));
    const add = (id: number) => fixture.poll({ id: `${id}`, ranges, index: fixture.end }, { waitMs: 0 })();
    const fitting = Math.floor(SUBSCRIPTION_BYTES_MAX / (ranges.length * (2 * KEY_BYTES_MAX + 800)));
    const replies = Array.from({ length: fitting + 1 }, (_, id) => add(id));
    expect(replies.indexOf('OVERLOADED')).toBe(fitting);
    const again = { id: '0', sequence: 2, ranges, index: fixture.end };
    expect(fixture.poll(again, { waitMs: 0 })(), 'a subscription that begins again').toMatchObject({
      hasEnded: false,
    });
    fixture.advance(UNPOLLED_MS + 200);
    expect(add(fitting)).toMatchObject({ hasEnded: false });
  });
});

describe('a read', () => {
  it('passes the log once for all ranges, each from its own position, also in the WAL', () => {
    const fixture = new Fixture();
    const { end: after } = fixture;
    fixture.write('j', 'k', 'x', 'k');
    fixture.evict();
    const subscription = { ranges: [rangeOf('j'), rangeOf('k', { after: after + 2 })], removed: [] };
    const { end } = fixture;
    const expected = { changes: ['j=v', 'k=v'], index: end, newestIndex: end, joinableIndex: end, node: 'a' };
    expect(fixture.request({ after, subscription })()).toMatchObject(expected);
  });
});

it.each([{ id: '' }, { id: 'new' }])(
  'refuses %o without a range, for which no right could be checked',
  (fields) => {
    expect(new Fixture().poll({ ...fields, index: 0 })()).toBe('INVALID_ARGUMENT');
  },
);
