/**
 * Checks that after every entry, the log and its outcome rows describe exactly the changes that the state
 * machine has made.
 */
import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { key, MachineFixture } from '../../../../test/support/fixtures/machine-fixture.ts';
import { toLatin1 } from '../../../common/bytes/bytes.ts';
import { changesOf } from '../reads/changes.ts';
import { rangeOf } from '../reads/key-range.ts';
import { rangeFilter } from '../reads/watch-filters.ts';
import type { Command, Condition, KeyCommand } from './entry.ts';
import { recordKey } from './idempotency.ts';
import { decodeValue, storeKey, stripRowChecksum, TABLE_OUTCOMES, TABLE_VALUES } from './layout.ts';
import { decodeEffects, Outcomes, outcomeRow } from './outcomes.ts';

const NAMES = ['a', 'b', 'c'];
const ALL = rangeFilter(rangeOf('', { allKeyspaces: true }), false);
const TTL_MAX = 6;

const CONDITIONS = fc.oneof(
  fc.constant<Condition>({ kind: 'none' }),
  fc.constantFrom<Condition>({ kind: 'absent' }, { kind: 'exists' }),
  fc.record({ kind: fc.constant('version' as const), version: fc.integer({ min: 1, max: 20 }) }),
);
const ITEMS = fc.record({
  kind: fc.constantFrom('put', 'put', 'keep', 'delete', 'increment', 'touch'),
  name: fc.constantFrom(...NAMES),
  condition: CONDITIONS,
  ttl: fc.constantFrom(0, 0, TTL_MAX),
});
const STEPS = fc.record({
  items: fc.uniqueArray(ITEMS, { minLength: 1, maxLength: 3, selector: ({ name }) => name }),
  /** Idempotency key. */
  once: fc.constantFrom('', '', 'i'),
  /** Repeats the request of that many steps ago. 0 means a new request. */
  repeats: fc.constantFrom(0, 0, 0, 1, 2),
  /** Whether due values are expired before the write. */
  ends: fc.boolean(),
  /** True if it checks expiry. */
  checksExpiry: fc.boolean(),
});
type Item = typeof ITEMS extends fc.Arbitrary<infer T> ? T : never;
type Step = typeof STEPS extends fc.Arbitrary<infer T> ? T : never;

function commandOf({ kind, name, condition, ttl }: Item, index: number): KeyCommand {
  const expiresAt = ttl === 0 ? 0 : index + ttl;
  const base = { key: key(name), condition };
  if (kind === 'put' || kind === 'keep')
    return {
      ...base,
      kind: 'put',
      keepsExpiry: kind === 'keep',
      codec: 2,
      expiresAt,
      value: Buffer.from(`v${index}`),
    };
  if (kind === 'increment') return { kind, key: base.key, delta: 1n, expiresAt };
  return kind === 'touch' ? { ...base, kind, expiresAt } : { ...base, kind: 'delete' };
}

function writeOf({ items, once }: Step, index: number): Command {
  const commands = items.map((item) => commandOf(item, index));
  const write = commands.length === 1 ? commands[0]! : ({ kind: 'batch', items: commands } as const);
  if (once === '') return write;
  const fingerprint = Buffer.alloc(8, items.length);
  return {
    kind: 'once',
    record: recordKey(Buffer.from(once), '', Buffer.from('{t}')),
    fingerprint,
    keptUntil: index + 9,
    write,
  };
}

/** Describes the stored row of a key. */
function storedOf(fixture: MachineFixture, name: string): string {
  const row = fixture.rows.get(toLatin1(storeKey(1, 1, TABLE_VALUES, key(name))));
  if (row === undefined) return 'nothing';
  const { kind, value, version, expiresAt } = decodeValue(key(name), row);
  return `${kind === 'counter' ? Buffer.from(value).readBigInt64LE(0) : toLatin1(value)}@${version} ${expiresAt}`;
}

/** Decides the appended entries, and checks the reported changes of the last one against the rows. */
function decide(fixture: MachineFixture, told: Map<string, string>): void {
  fixture.advance();
  fixture.store();
  fixture.machine.flush();
  fixture.store();
  const { lastIndex } = fixture.log;
  const row = fixture.machine.outcomes.get(lastIndex);
  const stored = fixture.rows.get(toLatin1(storeKey(1, 1, TABLE_OUTCOMES, outcomeRow(lastIndex))));
  expect(stored === undefined ? null : stripRowChecksum(outcomeRow(lastIndex), stored)).toEqual(row);
  const effects = decodeEffects(fixture.log.entryAt(lastIndex), row);
  for (const change of changesOf(lastIndex, effects, ALL)) {
    const { version, expiresAt, deleted, touched } = change;
    const name = toLatin1(change.key);
    const value = touched ? told.get(name)!.split('@')[0] : toLatin1(change.value);
    told.set(name, deleted ? 'nothing' : `${value}@${version} ${expiresAt}`);
  }
  for (const name of NAMES)
    expect(told.get(name) ?? 'nothing', `${name} behind ${lastIndex}`).toBe(storedOf(fixture, name));
}

/** Expires the due values, and also names an expiry time that no value has. */
function end(fixture: MachineFixture, told: Map<string, string>): void {
  const clock = fixture.log.lastIndex + 1;
  const times = [...told].map(([name, text]) => ({
    key: key(name),
    expiresAt: Number(text.split(' ')[1] ?? 0),
  }));
  const due = times.filter(({ expiresAt }) => expiresAt > 0 && expiresAt <= clock);
  fixture.append({ kind: 'expireKeys', due: [...due, { key: key('a'), expiresAt: 1 }] }, null);
  decide(fixture, told);
}

describe('outcome rows', () => {
  it('describe, together with the log, exactly the changes of each entry', async () => {
    const check = (steps: readonly Step[]): void => {
      const fixture = new MachineFixture();
      const told = new Map<string, string>();
      const requests: { command: Command; sequence: number }[] = [];
      for (const step of steps) {
        if (step.ends) end(fixture, told);
        const index = fixture.log.lastIndex + 1;
        const before = requests[requests.length - step.repeats];
        const { command, sequence } = before ?? {
          command: writeOf(step, index),
          sequence: requests.length + 1,
        };
        requests.push({ command, sequence });
        fixture.checksExpiry = step.checksExpiry;
        fixture.append(command, { sequence });
        decide(fixture, told);
      }
    };
    await fc.assert(fc.property(fc.array(STEPS, { maxLength: 25 }), check), { numRuns: 400 });
  });

  it('are unavailable if another build has applied entries since', () => {
    const outcomes = new Outcomes(7, null);
    const covered = outcomes.encodeCoverage(9);
    expect(new Outcomes(9, covered).since).toBe(7);
    expect(new Outcomes(12, covered).since).toBe(12);
  });
});
