/**
 * Damages, removes and rolls back random files of a target, prunes it in between, and compares the report of
 * `verify` with the result of a restore and with the cluster's real history.
 */
import { expect, it } from 'vitest';
import { Repository } from '../../../src/backup/files/index.ts';
import {
  DamagedFileError,
  findState,
  type Moment,
  prune,
  Selection,
  verify,
} from '../../../src/backup/index.ts';
import type { Verification } from '../../../src/backup/verify.ts';
import { shortfallWarnings } from '../../../src/cli/backup/restore-shortfall.ts';
import { RingkeepError } from '../../../src/common/errors.ts';
import { createRandom, type Random } from '../../../src/common/random.ts';
import { MemoryTarget } from '../../support/doubles/memory-target.ts';
import { HOUR_MS, type RecordedTarget, recordTarget, type Values } from '../../support/recorded-target.ts';
import { inspect, readKeys } from '../../support/restored-keys.ts';
import { sized } from '../../support/scale.ts';
import { SEED } from '../../support/seed.ts';

const RUNS = sized(4, 100);
const STEPS = 5;
const KINDS_OF_FILES = [/\.rows$/, /\.rows$/, /\.(log|keys)$/, /^archive/, /^archive/, /^backups/, /^[^/]+$/];

type Outcome = { values: Values; time: number; isWarned: boolean; hasAvoided: boolean } | 'refused';

function isNamed({ periods, backups }: Verification, time: number): boolean {
  return (
    periods.some(({ from, until }) => from <= time && time <= until) ||
    backups.some(({ backup, isRestorable }) => isRestorable && backup.time === time)
  );
}

/** One copy of the recorded target, and the damage done to it. */
class Run {
  readonly #recorded: RecordedTarget;
  readonly #random: Random;
  readonly #seen: Set<string>;
  readonly #target = new MemoryTarget();
  readonly #repository = new Repository(this.#target, null);
  readonly #steps: string[] = [];

  constructor(recorded: RecordedTarget, random: Random, seen: Set<string>) {
    this.#recorded = recorded;
    this.#random = random;
    this.#seen = seen;
    for (const [name, bytes] of recorded.copies.at(-1)!) this.#target.files.set(name, bytes);
  }

  #pick<T>(items: readonly T[]): T {
    return items[this.#random.integer(items.length)]!;
  }

  /**
   * Flips a bit of a file, cuts or removes it, or rolls one folder or all of them back to an earlier hour.
   */
  harm(): void {
    const { files } = this.#target;
    const harm = this.#pick(['flip', 'flip', 'flip', 'cut', 'remove', 'remove', 'roll back']);
    if (harm === 'roll back') {
      const folder = this.#pick(['', 'archive/', 'backups/', 'data/', 'pruned']);
      const earlier = this.#pick(this.#recorded.copies.slice(-6));
      for (const name of files.keys()) if (name.startsWith(folder)) files.delete(name);
      for (const [name, bytes] of earlier) if (name.startsWith(folder)) files.set(name, bytes);
      this.#steps.push(`roll back "${folder}" to hour ${this.#recorded.copies.indexOf(earlier)}`);
      return;
    }
    const kind = this.#pick(KINDS_OF_FILES);
    const names = [...files.keys()].filter((name) => kind.test(name) && files.get(name)!.length > 0);
    if (names.length === 0) return;
    const name = this.#pick(names);
    const bytes = Buffer.from(files.get(name)!);
    const at = this.#random.integer(bytes.length);
    bytes[at]! ^= 1;
    if (harm === 'remove') files.delete(name);
    else files.set(name, harm === 'cut' ? bytes.subarray(0, at) : bytes);
    this.#steps.push(`${harm} ${name}`);
  }

  /**
   * The moments at which the real state is known: one in each state, and the ends of the periods that
   * `verify` names.
   */
  #moments({ periods, backups }: Verification): number[] {
    const inStates = this.#recorded.states.slice(1).map(({ from }) => from);
    const ends = periods.flatMap(({ from, until }) => [from, until, until + 1]);
    return [...new Set([...inStates, ...ends, ...backups.map(({ backup }) => backup.time)])];
  }

  /** Expects that values are those of the cluster at `time`. During a write, they may be those before or after it. */
  #expectReal(values: Values, time: number, context: string): void {
    const { states } = this.#recorded;
    const at = states.findLastIndex(({ from }) => from <= time);
    const possible = states.slice(at, time <= states[at]!.until ? at + 1 : at + 2);
    expect(
      possible.map((state) => state.values),
      context,
    ).toContainEqual(values);
  }

  async #restore(moment: Moment, isSalvage = false): Promise<Outcome> {
    const inspection = await inspect(this.#repository);
    try {
      const options = { selection: new Selection(), isSalvage };
      const { state, result } = await findState(inspection, moment, options, readKeys);
      await state.close();
      const warnings = await shortfallWarnings(this.#recorded.db, inspection, state);
      const values = Object.fromEntries([...result].map(([name, { value }]) => [name.slice(1), value]));
      const isWarned = warnings.length + state.losses.length > 0;
      return { values, time: state.time, isWarned, hasAvoided: state.point.avoided.length > 0 };
    } catch (error) {
      if (error instanceof DamagedFileError) this.#seen.add('a restore is refused because of damage');
      else expect(error).toMatchObject({ code: 'INVALID_ARGUMENT' });
      return 'refused';
    }
  }

  /** Compares `verify` with a restore of each moment, each backup and the latest state. */
  async check(): Promise<void> {
    const verification = await verify(this.#repository);
    const after = `after: ${this.#steps.join('; ')}`;
    for (const until of this.#moments(verification)) {
      const context = `--until ${until} ${after}`;
      const outcome = await this.#restore({ until }, this.#random.integer(8) === 0);
      const isClean = outcome !== 'refused' && !outcome.isWarned;
      expect(isClean, context).toBe(isNamed(verification, until));
      if (isClean) this.#expectReal(outcome.values, until, context);
      if (isClean && outcome.hasAvoided) this.#seen.add('an older backup stands in');
    }
    for (const { backup, isRestorable } of verification.backups) {
      const outcome = await this.#restore({ backup: backup.id });
      expect(outcome !== 'refused', `--backup ${backup.id} ${after}`).toBe(isRestorable);
      if (outcome !== 'refused') this.#expectReal(outcome.values, backup.time, after);
    }
    const { latest, newestTime } = verification;
    const outcome = await this.#restore({});
    if (latest !== undefined && latest.until === newestTime && verification.problems.length === 0)
      expect(outcome, after).toMatchObject({ isWarned: false, time: newestTime });
    if (outcome === 'refused') return;
    this.#expectReal(outcome.values, outcome.time, after);
    expect(outcome.time, after).toBe(latest!.until);
    const { anchor } = latest!.backup;
    const { segments } = (await inspect(this.#repository)).catalog;
    const hasLostArchive =
      verification.problems.some(({ file }) => file === anchor) &&
      segments.every(({ name }) => name < anchor!);
    expect(outcome.isWarned, after).toBe(hasLostArchive || outcome.time < newestTime - 1_000);
  }

  /** Prunes, and expects that each kept moment that could be restored before still can. */
  async prune(): Promise<void> {
    const before = await verify(this.#repository);
    const hours = 1 + this.#random.integer(8);
    const keep = [
      { count: hours, unitMs: HOUR_MS },
      { count: 3, unitMs: 4 * HOUR_MS },
    ].slice(0, 1 + this.#random.integer(2));
    this.#steps.push(`prune with ${JSON.stringify(keep)}`);
    const context = `after: ${this.#steps.join('; ')}`;
    const files = this.#target.files.size;
    const result = await prune(this.#repository, { keep }).catch((error: RingkeepError) => error);
    if (result instanceof RingkeepError) {
      expect([result.code, this.#target.files.size], context).toEqual(['DAMAGED', files]);
      return;
    }
    if (result.removedBackups.length > 0) this.#seen.add('a backup is pruned');
    if (result.warnings.length > 0) this.#seen.add('prune keeps an older backup');
    const after = await verify(this.#repository);
    const isKept = (time: number): boolean =>
      time >= before.newestTime - hours * HOUR_MS || after.backups.some(({ backup }) => backup.time === time);
    const kept = this.#moments(before).filter((time) => isKept(time) && isNamed(before, time));
    expect(
      kept.filter((time) => !isNamed(after, time)),
      context,
    ).toEqual([]);
    expect(after.latest?.until, context).toBe(before.latest?.until);
    const known = before.problems.map(({ file }) => file);
    expect(
      after.problems.filter(({ file }) => !known.includes(file)),
      context,
    ).toEqual([]);
  }
}

it('restores exactly the moments that verify names, as they really were, whatever is damaged and pruned', async () => {
  const random = createRandom(SEED);
  const recorded = await recordTarget(random);
  const seen = new Set<string>();
  await new Run(recorded, random, seen).check();
  expect([...seen]).toEqual([]);
  for (let runs = 0; runs < RUNS || (seen.size < 4 && runs < 10 * RUNS); runs++) {
    const run = new Run(recorded, random, seen);
    for (let step = 0; step < STEPS; step++) {
      run.harm();
      if (random.integer(2) === 0) await run.prune();
      if (step % 2 === 0) await run.check();
    }
  }
  expect([...seen].sort()).toEqual([
    'a backup is pruned',
    'a restore is refused because of damage',
    'an older backup stands in',
    'prune keeps an older backup',
  ]);
}, 1_800_000);
