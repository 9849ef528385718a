/**
 * A workload on watches and scans: keys of its own are written, and watchers are told each change of them once, in order, whatever happens to leaders and
 * connections; one of them goes on from its token again and again, one begins anew with the state. Scans have every key that is there, once, in order.
 */
import { setTimeout as delay } from 'node:timers/promises';
import type { Change, Watch } from '#src/client/index.ts';
import { RingkeepError } from '#src/common/errors.ts';
import { VERIFY_MS, type Workbench, type Workload } from './workbench.ts';

const PREFIX = 'follow-';
const WRITERS = 4;
const SCAN_PACES = 20;
/** News after which a watch ends, and another one follows it. */
const RELAY_CHANGES = 50;
/** The last changes are told within this once all is whole, ms. */
const TOLD_MS = 30_000;
const POLL_MS = 100;

/** How one follows: with one watch, or with one after another, from the token of the last one or from the state that is there. */
type Habit = 'steady' | 'relayed' | 'anew';

/** One who follows all keys. */
class Watcher {
  /** Value by version, for each key. */
  readonly told = new Map<string, Map<number, string>>();
  /** It has begun with a state, and was not told what had made it: so it is meant to, or the log had no more of what came next. */
  hasSkipped: boolean;
  readonly #habit: Habit;
  #watch: Watch<string> | null = null;
  #ended = false;

  constructor(habit: Habit) {
    this.#habit = habit;
    this.hasSkipped = habit === 'anew';
  }

  /** `begun` is told once it will be told of whatever is written from then on. */
  async run(bench: Workbench, lane: number, begun: () => void): Promise<void> {
    let from = '';
    while (!this.#ended) {
      const options = from !== '' ? { from } : { snapshot: this.hasSkipped };
      this.#watch = bench.client(lane).watch<string>(PREFIX, options);
      try {
        await this.#watch.ready();
        if (this.#habit !== 'anew') from = this.#watch.token;
        begun();
        let count = 0;
        for await (const change of this.#watch) {
          this.#take(bench, change);
          if (this.#habit !== 'anew') from = this.#watch.token;
          if (!change.initial) count += 1;
          if (this.#habit !== 'steady' && count >= RELAY_CHANGES) break;
        }
      } catch (error) {
        if (!(error instanceof RingkeepError)) throw error;
        if (error.code === 'CLOSED') return;
        // Whoever speaks an earlier protocol knows no watches; that passes.
        if (error.code !== 'TOO_OLD') await delay(POLL_MS);
        else {
          from = '';
          this.hasSkipped = true;
        }
      }
    }
  }

  #take(bench: Workbench, { key, version, value, initial, type }: Change<string>): void {
    const versions = this.told.get(key) ?? new Map<number, string>();
    this.told.set(key, versions);
    const newest = [...versions.keys()].at(-1) ?? 0;
    // The state, told anew, is no news.
    if (initial && version === newest) return;
    if (version <= newest) bench.breach('ranges', key, `version ${version} was told after ${newest}`);
    versions.set(version, value ?? type);
  }

  end(): void {
    this.#ended = true;
    this.#watch?.close();
  }
}

/** Watchers and scans. */
export class Watchers implements Workload {
  readonly name = 'followers';
  readonly text = 'watches tell every change once and in order, scans have every key once';
  readonly #written = new Map<string, Map<number, string>>();
  readonly #refused = new Set<string>();
  /** Keys that are deleted now and then: scans may have them or not. */
  #mortal = new Set<string>();
  readonly #watchers = [new Watcher('steady'), new Watcher('relayed'), new Watcher('anew')];
  readonly #following: Promise<void>[] = [];
  /** Watchers that are there: before all are, nothing is written. */
  readonly #begun = new Set<Watcher>();

  start(bench: Workbench): void {
    for (const [lane, watcher] of this.#watchers.entries())
      this.#following.push(watcher.run(bench, lane, () => this.#begun.add(watcher)));
    const keys = bench.keysOf(PREFIX.slice(0, -1), 1);
    this.#mortal = new Set(keys.filter((_, at) => at % 2 === 1));
    for (let lane = 0; lane < WRITERS; lane += 1)
      bench.lane(() => this.#write(bench, lane, bench.pick(keys)));
    bench.lane(() => this.#scan(bench), bench.options.paceMs * SCAN_PACES);
  }

  async #write(bench: Workbench, lane: number, key: string): Promise<void> {
    if (this.#begun.size < this.#watchers.length) return;
    const isDelete = this.#mortal.has(key) && bench.chance(0.2);
    const value = isDelete ? 'delete' : bench.value();
    try {
      const client = bench.client(lane);
      const { version, applied } = await (isDelete
        ? client.delete(key)
        : client.put(key, value, bench.chance(0.2) ? { ifExists: true } : {}));
      if (!applied) return;
      const versions = this.#written.get(key) ?? new Map<number, string>();
      this.#written.set(key, versions.set(version, value));
    } catch (error) {
      if (error instanceof RingkeepError && error.outcome === 'not_applied' && !isDelete)
        this.#refused.add(value);
      throw error;
    }
  }

  async #scan(bench: Workbench): Promise<void> {
    const expected = new Set([...this.#written.keys()].filter((key) => !this.#mortal.has(key)));
    let last = '';
    for await (const { key } of bench.client(1).scan(PREFIX)) {
      if (key <= last) bench.breach('ranges', key, `a scan has it behind ${last}`);
      last = key;
      expected.delete(key);
    }
    for (const key of expected) bench.breach('ranges', key, 'was acknowledged, and a scan has left it out');
    bench.held('ranges');
  }

  async verify(bench: Workbench): Promise<void> {
    for (const key of this.#written.keys()) await bench.client(0).get(key, { timeoutMs: VERIFY_MS });
    const deadline = performance.now() + TOLD_MS;
    while (
      this.#watchers.some((watcher) => this.#missing(watcher).length > 0) &&
      performance.now() < deadline
    )
      await delay(POLL_MS);
    for (const watcher of this.#watchers) watcher.end();
    await Promise.all(this.#following);
    for (const watcher of this.#watchers) this.#judge(bench, watcher);
    await this.#scan(bench);
  }

  /** Acknowledged writes that a watcher was not told of; only the last of each key, if it has skipped others. */
  #missing({ told, hasSkipped }: Watcher): string[] {
    return [...this.#written].flatMap(([key, versions]) => {
      const all = [...versions].sort(([one], [other]) => one - other);
      const due = hasSkipped ? all.slice(-1).filter(([, value]) => value !== 'delete') : all;
      return due.flatMap(([version, value]) =>
        told.get(key)?.get(version) === value ? [] : [`${key}: version ${version}, ${value}`],
      );
    });
  }

  #judge(bench: Workbench, watcher: Watcher): void {
    for (const what of this.#missing(watcher))
      bench.breach('ranges', what, 'was acknowledged, and a watch has not told it');
    for (const [key, versions] of watcher.told) {
      bench.held('ranges', versions.size);
      for (const value of versions.values())
        if (this.#refused.has(value))
          bench.breach('ranges', key, `${value} was told, and reported not_applied`);
    }
  }
}
