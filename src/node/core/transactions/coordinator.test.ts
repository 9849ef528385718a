/** How a transaction's home reports refusals, and how its participants treat salted keys. */
import { describe, expect, it } from 'vitest';
import {
  checkItem,
  incrementItem,
  keysOf,
  putItem,
  TransactionBench,
} from '../../../../test/support/fixtures/transaction-bench.ts';

const [X] = keysOf(0);
const [Y] = keysOf(1);
const [Z] = keysOf(2);

describe.each([
  ['condition', checkItem(Y, 'CONDITION_ABSENT'), 'failed'],
  ['increment', incrementItem(Y), 'NOT_A_COUNTER'],
])("a participant's failed %s", (_, item, refusal) => {
  it.each([1, 2])('is reported for attempt %i, and leaves no write and no lock', (attempt) => {
    const bench = new TransactionBench();
    bench.write(Y, 'text');
    const reads = [bench.track(X), bench.track(Z)];
    const id = bench.transact([putItem(X, 'new'), item, putItem(Z, 'new')], reads, '', { attempt });
    expect(bench.summary(id)).toBe(refusal);
    expect([X, Z].map((key) => bench.summary(bench.get(key)))).toEqual(['absent', 'absent']);
    expect([0, 1, 2].map((partition) => bench.transactionsOf(partition).isIdle)).toEqual([true, true, true]);
  });

  it('becomes a conflict if a read in the home has changed meanwhile', () => {
    const bench = new TransactionBench();
    const read = bench.track(X);
    const commit = bench.lock([putItem(Y, 'text')]);
    const id = bench.transact([putItem(X, 'new'), item], [read]);
    bench.write(X, 'changed');
    commit();
    expect(bench.summary(id)).toBe(`written ${X}`);
  });

  it('becomes a conflict if a read in a slower participant has changed', () => {
    const bench = new TransactionBench();
    const read = bench.track(Z);
    bench.write(Z, 'changed');
    bench.write(Y, 'text');
    bench.cutLinks.add('a c');
    const id = bench.transact([putItem(X, 'new'), item], [read]);
    bench.cutLinks.clear();
    bench.advance(120);
    expect(bench.summary(id)).toBe(`written ${Z}`);
  });
});

it('a conflict is final for all attempts of a client that does not number them', () => {
  const bench = new TransactionBench();
  const send = (): number => bench.transact([putItem(Y, 'new')], [], '', { sequence: 50, attempt: 0 });
  const commit = bench.lock([putItem(Y, 'other')]);
  const retry = send();
  bench.advance(520);
  expect(bench.summary(retry)).toBe(`locked ${Y}`);
  commit();
  expect(bench.summary(send())).toBe(`locked ${Y}`);
  expect(bench.summary(bench.get(Y))).toBe('other');
});

it('a participant checks a salted key whose copies it has inherited from an earlier leader', () => {
  const bench = new TransactionBench();
  bench.write(Y, 'hot');
  const salt = bench.sendFor(Y, { operation: 'salt', salt: { copies: 2 } });
  bench.advance(200);
  expect(bench.reply(salt)?.receipt?.salts?.partitions).toContain(2);
  // The new leader cannot reach the copy on node c, so it does not know when that copy expires.
  bench.cut.add('c');
  bench.lead('b', 2, [bench.node('a'), bench.node('b')], 1);
  expect(bench.summary(bench.transact([putItem(X, 'new'), checkItem(Y, 'CONDITION_EXISTS')]))).toBe('ok');
});
