/**
 * A model of partitions that answers scans and watches, from a list of entries for each partition. While
 * enabled, it writes between any two requests, and it answers in pages of random small sizes. It models
 * neither replicas nor the nodes' implementation.
 */

import type { RingkeepClient } from '../../../src/client/api/client.ts';
import type { ConnectOptions } from '../../../src/client/api/connect-options.ts';
import { partitionOf } from '../../../src/common/cluster/hash.ts';
import type { Random } from '../../../src/common/random.ts';
import type {
  Change,
  Changes,
  Reply,
  Request,
  Row,
  WatchedRange,
  WatchNews,
} from '../../../src/wire/protocol/messages.ts';
import { clientFor } from '../fixtures/client-fixtures.ts';
import {
  refusal,
  type Script,
  ScriptedNetwork,
  ScriptedServer,
  type ScriptedSession,
} from './client-network.ts';

/** The change that an entry makes to a key. Null means that it is deleted. */
export interface ModelChange {
  readonly key: string;
  readonly value: string | null;
}

type ModelEntry = readonly ModelChange[];

/** The value of a key since an entry. */
interface ModelRow {
  readonly value: string;
  readonly version: number;
}

type ModelRange = Pick<WatchedRange, 'from' | 'to' | 'keysOnly'>;

const NODE = 'n1';
const STRING_CODEC = 2;
const NO_BYTES = new Uint8Array(0);
/** The errors with which a request may be refused. */
const REFUSALS = ['NOT_LEADER', 'UNAVAILABLE', 'OVERLOADED', 'NO_QUORUM'] as const;

/** Order of keys by their bytes, as text in latin1 has it. */
function nameOf(key: string): string {
  return Buffer.from(key).toString('latin1');
}

/** Whether a key is in a range of a request. */
function isIn(key: string, from: Uint8Array = NO_BYTES, to: Uint8Array = NO_BYTES): boolean {
  const bytes = Buffer.from(key);
  return bytes.compare(from) >= 0 && (to.length === 0 || bytes.compare(to) < 0);
}

/** See the head of this file. */
export class RangeModel {
  readonly partitions: number;
  /** Entries by partition; index 1 is the first one. */
  readonly logs: ModelEntry[][];
  readonly keys: readonly string[];
  /** Entries that are still to be written between requests. */
  writes: number;
  /** Part of the requests that are refused, or whose connection ends. */
  failureRate = 0;
  /** Requests that were answered, by kind. */
  readonly answered = { scan: 0, watch: 0 };
  private readonly random: Random;
  private values = 0;
  private waiting: (() => void)[] = [];
  private readonly views = new Map<string, number>();
  private readonly subscriptions = new Map<string, Map<number, ModelRange>>();

  constructor(random: Random, keys: readonly string[], writes: number, partitions = 3) {
    this.random = random;
    this.keys = keys;
    this.writes = writes;
    this.partitions = partitions;
    this.logs = Array.from({ length: partitions }, () => []);
  }

  /** Appends an entry with changes of one partition, and wakes the waiting watches. */
  write(changes: ModelEntry): void {
    const partition = partitionOf(Buffer.from(changes[0]!.key), this.partitions);
    this.logs[partition]!.push(changes);
    this.wake();
  }

  /** Appends an entry of some changes: puts and deletes of a few keys of one partition, or none at all. */
  writeSome(): void {
    const { random, keys } = this;
    const first = keys[random.integer(keys.length)]!;
    const partition = partitionOf(Buffer.from(first), this.partitions);
    const others = keys.filter((key) => partitionOf(Buffer.from(key), this.partitions) === partition);
    const chosen = random.next() < 0.6 ? [first] : others.filter(() => random.next() < 0.5);
    const changes = chosen.map((key) => {
      this.values += 1;
      return { key, value: random.next() < 0.3 ? null : `v${this.values}` };
    });
    if (changes.length > 0) this.write(changes);
    else this.logs[partition]!.push([]);
  }

  /** The state of a partition after an entry, in key order. */
  stateAt(partition: number, index: number): [key: string, row: ModelRow][] {
    const state = new Map<string, ModelRow>();
    for (const [at, entry] of this.logs[partition]!.slice(0, index).entries()) {
      for (const { key, value } of entry) {
        if (value === null) state.delete(key);
        else state.set(key, { value, version: at + 1 });
      }
    }
    return [...state].sort(([one], [other]) => (nameOf(one) < nameOf(other) ? -1 : 1));
  }

  /** The latest state of all partitions, in key order. */
  get state(): [key: string, value: string][] {
    return this.logs
      .flatMap((log, partition) => this.stateAt(partition, log.length))
      .sort(([one], [other]) => (nameOf(one) < nameOf(other) ? -1 : 1))
      .map(([key, { value }]) => [key, value]);
  }

  /** Answers requests as routers do, now and then not at all. */
  readonly script: Script = (request, session) => {
    const { random } = this;
    while (this.writes > 0 && random.next() < 0.6) {
      this.writes -= 1;
      this.writeSome();
    }
    if (random.next() < this.failureRate) {
      if (random.next() < 0.3) return session.cut();
      return session.reply(refusal(request, REFUSALS[random.integer(REFUSALS.length)]!));
    }
    if (request.watch?.subscription?.id) this.servePoll(request, session);
    else session.reply(request.watch ? this.serveWatch(request) : this.page(request));
  };

  private page({ id, scan }: Request): Reply {
    this.answered.scan += 1;
    const { partition, cursor, from, to, reverse, content, rowsMax = 0, viewUse, view = '' } = scan!;
    const index = this.views.get(view) ?? this.logs[partition]!.length;
    if (viewUse === 'VIEW_CLOSE') this.views.delete(view);
    const name = viewUse === 'VIEW_OPEN' ? `n1/${this.views.size + 1}` : '';
    if (name !== '') this.views.set(name, index);
    const rows = this.stateAt(partition, index).filter(([key]) => isIn(key, from, to));
    if (reverse) rows.reverse();
    const isLeft = (key: string): boolean => cursorAt(key).compare(cursor) < 0 === (reverse === true);
    const left = rows.filter(([key]) => cursor.length === 0 || isLeft(key));
    let selected = left.slice(0, Math.min(rowsMax || 100, 1 + this.random.integer(3)));
    const cursorAfter = (key: string): Buffer => cursorAt(reverse ? key : `${key}\0`);
    let next = left.length > selected.length ? cursorAfter(selected.at(-1)![0]) : NO_BYTES;
    // Like a node of 0.2.0, the model sends an empty page if a transaction has locked the first key.
    const locked = view + name === '' && this.random.next() < 0.3 ? left[0]?.[0] : undefined;
    if (
      locked !== undefined &&
      !reverse &&
      !cursorAt(locked).equals(cursor) &&
      !Buffer.from(locked).equals(from ?? NO_BYTES)
    )
      [selected, next] = [[], cursorAt(locked)];
    const page: Row[] = selected.map(([key, { value, version }]) => ({
      keyspace: '',
      key: Buffer.from(key),
      version,
      expiresAt: 0,
      ...(content === 'SCAN_KEYS'
        ? { value: NO_BYTES, codec: 0 }
        : { value: Buffer.from(value), codec: STRING_CODEC }),
    }));
    const isCount = content === 'SCAN_COUNT';
    const found = { rows: isCount ? [] : page, count: isCount ? page.length : 0 };
    return { id, end: true, result: 'rows', rows: { ...found, cursor: next, index, view: name } };
  }

  /** Returns the changes of some ranges after an index, up to some entry. */
  private read(
    partition: number,
    after: number,
    ranges: readonly ModelRange[],
  ): Pick<Changes, 'changes' | 'index'> {
    const log = this.logs[partition]!;
    const changes: Change[] = [];
    let index = after;
    while (index < log.length && (changes.length === 0 || this.random.next() < 0.5)) {
      index += 1;
      for (const { key, value } of log[index - 1]!) {
        const matching = ranges.filter(({ from, to }) => isIn(key, from, to));
        if (matching.length === 0) continue;
        const content =
          value === null || matching.every(({ keysOnly }) => keysOnly)
            ? { value: NO_BYTES, codec: 0 }
            : { value: Buffer.from(value), codec: STRING_CODEC };
        const fields = { version: index, deleted: value === null, touched: false, expiresAt: 0, partition };
        changes.push({ keyspace: '', key: Buffer.from(key), ...fields, ...content });
      }
    }
    return { changes, index };
  }

  /** Answers a request for one log. */
  private serveWatch({ id, watch }: Request): Reply {
    this.answered.watch += 1;
    const { partition, after, now, subscription } = watch!;
    const end = this.logs[partition]!.length;
    const page = now
      ? { changes: [], index: end }
      : this.read(partition, after, subscription?.ranges ?? [watch!]);
    const news = subscription
      ? { node: NODE, oldestIndex: 0, newestIndex: end, joinableIndex: this.random.integer(end + 1) }
      : null;
    return { id, end: true, result: 'changes', changes: { ...page, more: page.index < end, news } };
  }

  /** Answers the poll of a subscription, or waits for changes. Now and then it forgets the subscription, or loses a log. */
  private servePoll(request: Request, session: ScriptedSession): void {
    const { subscription, waitMs } = request.watch!;
    const { id = '', base, removed, logs = [] } = subscription!;
    const answer = (changes: Change[], news: Omit<WatchNews, 'node'>): void =>
      session.reply({
        id: request.id,
        end: true,
        result: 'changes',
        changes: { changes, index: 0, news: { node: NODE, ...news } },
      });
    const isFailing = (): boolean => this.random.next() < this.failureRate / 4;
    if (base === 0) this.subscriptions.set(id, new Map());
    const ranges = this.subscriptions.get(id);
    if (ranges === undefined || isFailing()) return answer([], { isUnknown: true });
    for (const range of subscription!.ranges) ranges.set(range.id!, range);
    for (const rangeId of removed) ranges.delete(rangeId);
    const pages = logs.map(({ partition, index, joinedFrom }) =>
      this.read(partition, Math.min(index, (joinedFrom || Number.POSITIVE_INFINITY) - 1), [
        ...ranges.values(),
      ]),
    );
    const changes = pages.flatMap((page) => page.changes);
    if (changes.length > 0 || waitMs === 0)
      return answer(changes, {
        logs: pages.map(({ index }) => ({ index, hasEnded: isFailing(), refusesJoining: false })),
      });
    this.waiting.push(() => this.servePoll(request, session));
    session.onCancel = (cancelled) => {
      if (cancelled === request.id) request.watch!.waitMs = 0;
      this.wake();
    };
  }

  private wake(): void {
    for (const wake of this.waiting.splice(0)) wake();
  }
}

/** Returns the cursor of a key of the default keyspace, in the form that nodes use. */
function cursorAt(key: string): Buffer {
  return Buffer.from(`\0${key}`);
}

/**
 * Returns a client of some routers in front of a model, which is closed after its test. With `script`, the
 * routers run that instead of asking the model.
 */
export function clientOf(
  model: RangeModel,
  script: Script = model.script,
  options: Partial<ConnectOptions> = {},
): RingkeepClient {
  const { partitions } = model;
  const routers = ['r1:1', 'r2:1', 'r3:1'].map((address) => new ScriptedServer(address));
  for (const router of routers) Object.assign(router, { partitions, script });
  const retry = { backoffMs: 1, backoffMsMax: 2, attemptMsMin: 25 };
  const endpoints = routers.map(({ address }) => address);
  return clientFor(new ScriptedNetwork().add(...routers).transport, { endpoints, ...options }, { retry });
}
