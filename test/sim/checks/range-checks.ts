/**
 * What clients may see of ranges of keys. A page of a scan shows exactly what the partition held behind the entry that it names, and that is no less
 * than anybody had been shown before it was asked for; in a read view that entry stays the same. An answer of a watch tells what the committed
 * entries up to its index have done, each once and in order. The ghost is what they are compared with, entry by entry.
 */
import type { ScanPage, ScanRow } from '../../../src/client/calls/results.ts';
import { toLatin1 } from '../../../src/common/bytes.ts';
import { CODEC_COUNTER } from '../../../src/common/text.ts';
import { keyCommands } from '../../../src/node/core/state/entry.ts';
import { userKey } from '../../../src/node/core/state/layout.ts';
import type {
  Changes,
  ScanOperation,
  Change as Told,
  WatchOperation,
} from '../../../src/wire/protocol/messages.ts';
import type { World } from '../world.ts';
import { type ClientChecks, CODEC_BYTES, type Operation } from './client-checks.ts';
import type { GhostEntry, GhostPartition, KeyState } from './ghost.ts';
import { isSpread } from './spread-checks.ts';

/** First byte of the keys of records, which nobody is told. */
const RECORD = '\xff';

/** A scan, over all of its pages. */
export interface Walk {
  readonly client: string;
  readonly scan: ScanOperation;
  /** The entry that its read view shows; null: each page is as of now. */
  readonly view: number | null;
  /** User keys that were told or counted, in order. */
  readonly told: string[];
  /** What the first and the last page were as of. */
  first: number;
  last: number;
}

/** A question, as of when it was asked. */
export interface Question {
  readonly at: number;
  /** How far anybody had been shown the partition by then. */
  readonly floor: number;
}

/** The checks of scans and watches of one simulation. */
export class RangeChecks {
  private readonly world: World;
  private readonly ghosts: readonly GhostPartition[];
  private readonly clients: ClientChecks;

  constructor(world: World, ghosts: readonly GhostPartition[], clients: ClientChecks) {
    this.world = world;
    this.ghosts = ghosts;
    this.clients = clients;
  }

  /** A question about a partition is asked now. */
  asked(partition: number): Question {
    return { at: this.world.now, floor: this.clients.floors.ofWhole(partition) };
  }

  /** A page has come. */
  page(walk: Walk, { at, floor }: Question, page: ScanPage): void {
    const { scan, view, told, client } = walk;
    const { partition, reverse = false, rowsMax = 0, content } = scan;
    const world: World = this.world;
    const ghost = this.ghosts[partition]!;
    const isOver = page.cursor.length === 0;
    const what = `${client} is told p${partition} as of ${page.index}`;
    const isAsOf = view === null ? page.index >= floor && page.index <= ghost.length : page.index === view;
    world.check(
      isAsOf,
      () =>
        `invariant 10: ${what}, ${view === null ? 'shown before were' : 'its view is of'} ${view ?? floor}`,
    );
    if (view === null) this.clients.floors.raiseWhole(partition, page.index);
    const last = told.at(-1);
    const left = ghost
      .present(page.index)
      .filter((key) => isAsked(key, scan) && (last === undefined || (reverse ? key < last : key > last)))
      .sort();
    if (reverse) left.reverse();
    const count = content === 'SCAN_COUNT' ? page.count : page.rows.length;
    const expected = left.slice(0, count);
    const isWhole = isOver ? left.length === count : count > 0 && left.length > count;
    const names = page.rows.map(nameOf);
    const isRight = content === 'SCAN_COUNT' || names.every((name, place) => name === expected[place]);
    world.check(
      isWhole && isRight && count <= (rowsMax || count),
      () =>
        `invariant 10: ${what}: ${count} keys ${show(names)}${isOver ? ', the end' : ''}, there are ${show(left)}`,
    );
    for (const [place, row] of page.rows.entries()) this.row(walk, ghost, page, row, expected[place]!, at);
    told.push(...expected);
    if (walk.first === 0) walk.first = page.index;
    walk.last = page.index;
    world.count(`scan ${reverse ? 'back' : 'on'}`);
    if (!isOver) world.count('scan of several pages');
  }

  private row(
    { client, scan, view }: Walk,
    ghost: GhostPartition,
    page: ScanPage,
    row: ScanRow,
    name: string,
    at: number,
  ): void {
    const key = toLatin1(row.key);
    const world: World = this.world;
    const withValue = scan.content !== 'SCAN_KEYS';
    if (isSpread(key) && withValue && view === null) {
      const read: Pick<Operation, 'client' | 'key' | 'level' | 'call'> = {
        client,
        key,
        level: 'linearizable',
        call: at,
      };
      this.clients.spread.read(read, Number(toLatin1(row.value)), 0);
      // The sum of several parts is of no single write.
      if (row.version === 0) return world.count('scan summed up a counter');
    }
    const state = ghost.stateAt(name, page.index);
    const isRight =
      row.version === state.index && row.expiresAt === state.expiresAt && isContent(row, state, withValue);
    world.check(
      isRight,
      () =>
        `invariant 10: ${client} is told ${key} version ${row.version} ${toLatin1(row.value)}, as of ${page.index} it is ${describe(state)}`,
    );
  }

  /** The last page has come: what was there all the time was told once, in order. */
  ended({ client, scan, told, first, last }: Walk): void {
    const { partition, reverse = false } = scan;
    const ghost = this.ghosts[partition]!;
    const constant = ghost.present(first).filter((key) => {
      const since = ghost.history(key).filter(({ index }) => index > first && index <= last);
      return isAsked(key, scan) && since.every(({ kind }) => kind !== 'absent');
    });
    const missing = constant.filter((key) => !told.includes(key));
    const isInOrder = told.every(
      (key, at) => at === 0 || (reverse ? key < told[at - 1]! : key > told[at - 1]!),
    );
    this.world.check(
      missing.length === 0 && isInOrder,
      () =>
        `invariant 10: ${client} has scanned p${partition} and met ${show(told)}, which lacks ${show(missing)}`,
    );
  }

  /** The answer to a watch has come. */
  changes(
    client: string,
    asked: WatchOperation,
    { floor }: Question,
    { changes, index, more }: Changes,
  ): void {
    const { partition, after, now } = asked;
    const world: World = this.world;
    const ghost = this.ghosts[partition]!;
    const from = now ? floor : after;
    const what = `${client} is told p${partition} from ${from} to ${index}`;
    world.check(
      index >= from && index <= ghost.length,
      () => `watch: ${what}, ${ghost.length} are committed`,
    );
    this.clients.floors.raiseWhole(partition, index);
    world.check(
      more === true ? index > from : index >= floor,
      () => `watch: ${what}${more === true ? ', and that there is more' : `, and ${floor} had been shown`}`,
    );
    if (now) return world.check(changes.length === 0, () => `watch: ${what}, and changes with it`);
    const expected: [GhostEntry, string, KeyState][] = [];
    for (let at = after + 1; at <= index; at += 1) {
      const entry = ghost.at(at)!;
      for (const { key, state } of entry.changes) if (isAsked(key, asked)) expected.push([entry, key, state]);
    }
    const isRight =
      changes.length === expected.length &&
      changes.every((change, place) => isChange(change, expected[place]!, asked.keysOnly));
    world.check(isRight, () => {
      const right = expected.map(([, key, state]) => `${key.slice(1)}@${describe(state)}`);
      return `watch: ${what}: ${changes.map(describeChange).join(', ')}; committed are ${right.join(', ')}`;
    });
    for (const [{ entry }] of expected) world.count(`watch told ${entry.command.kind}`);
    for (let at = after + 1; at <= index; at += 1) {
      const { effect, changes: done } = ghost.at(at)!;
      if (effect === 'condition' && done.some(({ key }) => isAsked(key, asked)))
        world.count('watch told an expiry by a failed condition');
      if (effect !== 'none' && done.length === 0) world.count(`watch passed over ${effect}`);
    }
  }
}

/** Whether a user key (latin1) is of a range. All simulated clients use one keyspace. */
function isAsked(name: string, { from, to, allKeyspaces }: ScanOperation | WatchOperation): boolean {
  if (name.startsWith(RECORD)) return false;
  if (allKeyspaces) return true;
  const key = name.slice(1);
  return key >= toLatin1(from ?? new Uint8Array(0)) && (!to?.length || key < toLatin1(to));
}

function nameOf({ keyspace, key }: { readonly keyspace: string; readonly key: Uint8Array }): string {
  return toLatin1(userKey(keyspace, key));
}

/** Whether that is what a key held; `withValue`: else only the key was told. */
function isContent(
  { value, codec }: { readonly value: Uint8Array; readonly codec: number },
  { kind, content }: KeyState,
  withValue: boolean,
): boolean {
  if (!withValue || kind === 'absent') return value.length === 0 && codec === 0;
  return toLatin1(value) === content && codec === (kind === 'counter' ? CODEC_COUNTER : CODEC_BYTES);
}

function isChange(
  change: Told,
  [{ entry }, key, state]: [GhostEntry, string, KeyState],
  keysOnly: boolean,
): boolean {
  const command = keyCommands(entry.command).find((one) => toLatin1(one.key) === key);
  const isTouch = command?.kind === 'touch' && state.kind !== 'absent';
  return (
    change.touched === isTouch &&
    nameOf(change) === key &&
    change.version === entry.index &&
    change.deleted === (state.kind === 'absent') &&
    change.expiresAt === state.expiresAt &&
    isContent(change, state, !keysOnly && !isTouch)
  );
}

function show(names: readonly string[]): string {
  return names.map((name) => name.slice(1)).join(' ') || 'nothing';
}

function describe({ index, kind, content, expiresAt }: KeyState): string {
  return `${index} ${kind} ${content} ${expiresAt}`;
}

function describeChange({ key, version, deleted, value, expiresAt }: Told): string {
  return `${toLatin1(key)}@${version} ${deleted ? 'gone' : toLatin1(value)} ${expiresAt}`;
}
