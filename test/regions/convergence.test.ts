/**
 * Writes a few shared keys in three regions whose clocks are an hour apart, while links are cut and delayed, nodes restart,
 * partitions split and the cleaners run. RINGKEEP_SEED sets the choices.
 */
import { setTimeout as delay } from 'node:timers/promises';
import { expect, it } from 'vitest';
import type { RingkeepClient } from '../../src/client/index.ts';
import { createRandom, type Random } from '../../src/common/random.ts';
import { linkRegions } from '../../src/testing/index.ts';
import { temporaryCluster } from '../support/linked-pair.ts';
import { sized } from '../support/scale.ts';
import { SEED } from '../support/seed.ts';
import { soon } from '../support/wait.ts';

/** The first rounds have each fault once, and the others draw theirs. */
const ROUNDS = sized(7, 30);
const NAMES = ['eu', 'us', 'ap'];
/** Some keys are written rarely, so that the cleaners get to them in the middle of the run. */
const KEYS = Array.from({ length: 60 }, (_, at) => `key${at}`);
const HOUR = 3_600_000;

type Shown = { readonly value: string; readonly conflicts: readonly string[] } | undefined;

const valuesOf = (entry: Shown): string[] => (entry ? [entry.value, ...entry.conflicts] : []);

/** What all regions have written. Every value is unique, and begins with its key. */
class Ledger {
  readonly written = new Set<string>();
  /** The values that a committed write has seen, and so has replaced. */
  readonly replaced = new Set<string>();
  total = 0;
  pairs = 0;
  conflicts = 0;
}

/** The only client of one region. */
class Writer {
  readonly db: RingkeepClient;
  readonly #name: string;
  readonly #ledger: Ledger;
  readonly #random: Random;
  readonly #shown = new Map<string, string[]>();
  /** The values that this region has shown, and later has not. */
  readonly gone = new Set<string>();
  #count = 0;

  constructor(name: string, db: RingkeepClient, ledger: Ledger, random: Random) {
    this.db = db;
    this.#name = name;
    this.#ledger = ledger;
    this.#random = random;
  }

  #observe(key: string, values: string[]): void {
    expect(
      values.filter((value) => this.gone.has(value)),
      `values that returned in ${this.#name}`,
    ).toEqual([]);
    for (const value of this.#shown.get(key) ?? []) if (!values.includes(value)) this.gone.add(value);
    this.#shown.set(key, values);
    if (values.length > 1) this.#ledger.conflicts++;
  }

  async readAll(): Promise<string[]> {
    const found = new Map<unknown, string[]>();
    for await (const entry of this.db.shared<string>('values').scan()) found.set(entry.key, valuesOf(entry));
    for (const key of KEYS) this.#observe(key, found.get(key) ?? []);
    const totals = await this.db.transaction((tx) =>
      Promise.all(['left', 'right'].map((key) => tx.shared('counts').total(key))),
    );
    expect(totals[0], 'the two halves of transactions').toBe(totals[1]);
    return [...found.values()].flat();
  }

  async #write(): Promise<void> {
    const key = KEYS[Math.floor(this.#random.next() ** 3 * KEYS.length)]!;
    const value = this.#random.next() < 0.4 ? undefined : `${key} ${this.#name} ${++this.#count}`;
    const seen = await this.db.transaction(async (tx) => {
      const values = tx.shared<string>('values');
      const entry = await values.getEntry(key);
      if (value === undefined) values.delete(key);
      else values.put(key, value);
      for (const half of ['left', 'right']) tx.shared('counts').add(half);
      return valuesOf(entry);
    });
    this.#ledger.pairs++;
    this.#observe(key, seen);
    this.#observe(key, value === undefined ? [] : [value]);
    for (const old of seen) this.#ledger.replaced.add(old);
    if (value !== undefined) this.#ledger.written.add(value);
  }

  async work(): Promise<void> {
    for (let step = 0; step < 10; step++) {
      const delta = this.#random.integer(200) - 90;
      await this.db.shared('counts').add('sum', delta);
      this.#ledger.total += delta;
      await this.#write();
      if (step % 3 === 0) await this.readAll();
      await delay(this.#random.integer(200));
    }
  }
}

it(
  'converges, keeps every value that no write has followed, counts each add once, and cleans up',
  async () => {
    const random = createRandom(SEED);
    const pick = <T>(items: readonly T[]): T => items[random.integer(items.length)]!;
    const clusters = await Promise.all(
      NAMES.map((_, at) => temporaryCluster({ nodes: at === 0 ? 3 : 1, partitions: 3 + at })),
    );
    for (const [at, cluster] of clusters.entries()) await cluster.advance(at * HOUR);
    const links = await linkRegions(Object.fromEntries(NAMES.map((name, at) => [name, clusters[at]!])));
    const ledger = new Ledger();
    const writers = clusters.map(
      (cluster, at) =>
        new Writer(
          NAMES[at]!,
          cluster.connect({ requestTimeoutMs: 120_000 }),
          ledger,
          createRandom(SEED * 10 + at),
        ),
    );
    const unsplit = [...writers];
    const faults = [
      () => links.cut(pick(NAMES)),
      () => links.cut(pick(NAMES), pick(NAMES)),
      () => links.slow(random.integer(300)),
      () => pick(pick(clusters).nodes).restart(),
      () => unsplit.pop()?.db.admin.splitPartitions(),
      () => links.heal(),
      () => links.heal(),
    ];
    for (let round = 0; round < ROUNDS; round++)
      await Promise.all([(faults[round] ?? pick(faults))(), ...writers.map((writer) => writer.work())]);
    await links.heal();

    const expected = [...ledger.written].filter((value) => !ledger.replaced.has(value)).sort();
    for (const writer of writers) {
      const { db, gone } = writer;
      const countRows = async (name: string): Promise<number> =>
        db.keyspace(`@region:${name}`).count('values:');
      await soon(
        async () =>
          expect((await Promise.all(NAMES.map(countRows))).reduce((sum, count) => sum + count)).toBe(
            expected.length,
          ),
        { timeout: 120_000 },
      );
      const shown = await writer.readAll();
      expect(shown.toSorted()).toEqual(expected);
      expect(shown, 'the same winners').toEqual(await writers[0]!.readAll());
      expect([...gone].filter((value) => !ledger.replaced.has(value))).toEqual([]);
      expect([await db.shared('counts').total('sum'), await db.shared('counts').total('left')]).toEqual([
        ledger.total,
        ledger.pairs,
      ]);
    }
    expect(Math.min(ledger.conflicts, expected.length)).toBeGreaterThan(0);
  },
  300_000 + ROUNDS * 20_000,
);
