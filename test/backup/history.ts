/**
 * Records what clients have written, and judges restored keys by it. It uses no code of the backup.
 * A *lane* is a set of keys whose writes depend on each other, because they share a partition or each overwrites the
 * one before it. So any restore must show a lane exactly as it was after one of its steps.
 */
import type { Keys } from '../support/restored-keys.ts';

/** Expiry times are compared with this tolerance. Different times to live are hours apart. */
const EXPIRY_TOLERANCE_MS = 600_000;

/** A key's value, and the earliest time at which it expires by a correct clock. */
export interface Expected {
  readonly value: unknown;
  readonly expiresAt: number | null;
}

/** A call that has taken effect, with the times of its start and its acknowledgement. */
export interface Call {
  readonly start: number;
  readonly end: number;
}

/** One write of a lane, and the lane's keys after it. */
export interface Step {
  readonly call: Call;
  readonly keys: ReadonlyMap<string, Expected>;
}

/** The keys of a lane, named `KEYSPACE/KEY`, and its steps by position. A step is absent until it is acknowledged. */
export interface Lane {
  readonly names: readonly string[];
  readonly steps: (Step | undefined)[];
}

/** A period in which a lane may have had the state after the step at `position`. */
interface Match {
  readonly position: number;
  readonly from: number;
  readonly until: number;
}

/** The guarantees that a restore must meet. */
export interface Claim {
  readonly time: number;
  /** True if all keys are of one moment, and not only each within the skew of `time`. */
  readonly isExact: boolean;
  /** The time until which keys may have expired. */
  readonly expiredUntil: number;
}

/** The writes of all clients. */
export class History {
  readonly #skewMs: number;
  readonly #lanes: Lane[] = [];
  /** The calls that have written several lanes, with their position in each. */
  readonly transfers: { readonly call: Call; readonly parts: readonly (readonly [Lane, number])[] }[] = [];

  constructor(skewMs: number) {
    this.#skewMs = skewMs;
  }

  /** Adds a lane whose keys are absent at first. */
  addLane(names: readonly string[]): Lane {
    this.#lanes.push({ names, steps: [{ call: { start: 0, end: 0 }, keys: new Map() }] });
    return this.#lanes.at(-1)!;
  }

  /**
   * Returns the problems of restored keys. All calls that began before the claimed time and skew must have
   * ended.
   */
  judge(keys: Keys, claim: Claim): string[] {
    const known = new Set(this.#lanes.flatMap(({ names }) => names));
    const problems = [...keys.keys()]
      .filter((name) => !known.has(name))
      .map((name) => `nobody wrote ${name}`);
    const matches = new Map(this.#lanes.map((lane) => [lane, this.#match(lane, keys, claim)]));
    for (const [lane, found] of matches)
      if (found.length === 0) problems.push(this.#explain(lane, keys, claim));
    if (problems.length > 0) return problems;
    for (const { call, parts } of this.transfers) {
      // The state of an account never repeats, so it has one match.
      const included = parts.map(([lane, position]) => matches.get(lane)![0]!.position >= position);
      if (new Set(included).size > 1) problems.push(`the transfer at ${call.start} is torn`);
    }
    const all = [...matches.values()];
    const isCommon = (time: number): boolean =>
      all.every((found) => found.some(({ from, until }) => from <= time && time <= until));
    if (claim.isExact && !all.flat().some(({ from }) => isCommon(from)))
      problems.push('the keys never had these values at the same time');
    return problems;
  }

  /** Returns the steps that have left the restored keys, and were the last of their lane near the claimed time. */
  #match({ names, steps }: Lane, keys: Keys, claim: Claim, skewMs = this.#skewMs): Match[] {
    const matches: Match[] = [];
    let until = Number.POSITIVE_INFINITY;
    for (let position = steps.length - 1; position >= 0 && until >= claim.time - skewMs; position--) {
      const step = steps[position];
      if (step === undefined) continue;
      const { start, end } = step.call;
      if (
        start <= claim.time + skewMs &&
        names.every((name) => this.#fits(keys.get(name), step.keys.get(name), claim))
      )
        matches.push({ position, from: start, until });
      until = Math.min(until, end);
    }
    return matches;
  }

  #fits(found: Expected | undefined, expected: Expected | undefined, { expiredUntil }: Claim): boolean {
    if (expected === undefined) return found === undefined;
    if (found === undefined)
      return expected.expiresAt !== null && expected.expiresAt <= expiredUntil + this.#skewMs;
    return (
      Math.abs((found.expiresAt ?? 0) - (expected.expiresAt ?? 0)) < EXPIRY_TOLERANCE_MS &&
      (found.value === expected.value || JSON.stringify(found.value) === JSON.stringify(expected.value))
    );
  }

  #explain(lane: Lane, keys: Keys, claim: Claim): string {
    const [match] = this.#match(lane, keys, claim, Number.POSITIVE_INFINITY);
    if (match !== undefined)
      return `${lane.names[0]} has its state of ${match.from - claim.time} to ${match.until - claim.time} ms after the moment`;
    const found = lane.names.map((name) => `${name}=${JSON.stringify(keys.get(name)?.value)?.slice(0, 30)}`);
    return `these keys never had this state: ${found.join(', ')}`;
  }
}
