/**
 * Chooses the transactions of the simulation's clients, and kills them at random times. They use three sets of keys:
 * - lists, to which transactions and conditional puts append, for the history checker;
 * - accounts, between which transactions move amounts, so that their sum stays 0;
 * - the keys and counters of the plain clients, which those write blindly, let expire, salt and watch meanwhile.
 */

import type { ScanPage, ScanRow } from '../../../src/client/calls/results.ts';
import { asReceipt } from '../../../src/client/calls/specs.ts';
import { retryClass } from '../../../src/client/engine/retry-policy.ts';
import { spanOfPage } from '../../../src/client/transactions/patches.ts';
import { toLatin1 } from '../../../src/common/bytes.ts';
import { type ErrorCode, RingkeepError } from '../../../src/common/errors.ts';
import { partitionOf } from '../../../src/common/hash.ts';
import type { ScanStep, TransactionStep } from '../../../src/common/history.ts';
import type { Slice } from '../../../src/common/partition-map.ts';
import { CODEC_COUNTER } from '../../../src/common/text.ts';
import type { ScanOperation, TransactionItem } from '../../../src/wire/protocol/messages.ts';
import { CODEC_BYTES } from '../checks/client-checks.ts';
import { userName } from '../checks/transaction-checks.ts';
import type { World } from '../world.ts';
import { nextTtl } from './sim-batch.ts';
import { SnapshotReader } from './snapshot-reader.ts';
import { all, settled, sleep, spawn, type Task } from './tasks.ts';
import {
  type Attempt,
  type KeyRange,
  TransactionClient,
  type TransactionClientDeps,
} from './transaction-client.ts';
import { nextCondition } from './workload.ts';

const ACCOUNTS = ['a0', 'a1', 'a2', 'a3', 'a4'];
const ALL_ACCOUNTS: KeyRange = { from: 'a', to: 'b' };
/** The number of lists in use. After every `APPENDS_PER_LIST` appends, the oldest is replaced by a new, absent key. */
const ACTIVE_LISTS = 5;
const APPENDS_PER_LIST = 5;
const CLIENTS = 2;
const WORKERS_PER_CLIENT = 2;
/** The mean lifetime of a client, in ms. */
const LIFETIME_MS = 1_200;
/**
 * The errors that faults, old versions and salted counters may cause, besides those that the engine retries. Any other
 * error means a malformed request or a bug.
 */
const EXPECTED_ERRORS: ReadonlySet<ErrorCode> = new Set([
  'ACK_NOT_REACHED',
  'CLOSED',
  'CONFLICT',
  'COUNTER_SALTED',
  'DEADLINE_EXCEEDED',
  'DISK_FULL',
  'SESSION_EXPIRED',
  'VERSION_MISMATCH',
  'VIEW_GONE',
]);

type Stored = Pick<ScanRow, 'value'>;

function listKey(number: number): string {
  return `l${String(number).padStart(3, '0')}`;
}

function listOf(stored: Stored | undefined): string[] {
  return stored?.value.length ? toLatin1(stored.value).split(',') : [];
}

function scanStep({ from: gte, to: lt }: KeyRange, rows: readonly ScanRow[]): ScanStep {
  return { op: 'scan', gte, lt, rows: rows.map((row) => ({ key: toLatin1(row.key), list: listOf(row) })) };
}

function amountOf({ value }: Stored): number {
  return Number(toLatin1(value));
}

function putItem(key: string, text: string, codec = CODEC_BYTES, ttlMs = 0): TransactionItem {
  return {
    keyspace: '',
    key: Buffer.from(key),
    operation: 'put',
    put: { value: Buffer.from(text), codec, ttlMs },
  };
}

function incrementItem(key: string, delta: number, ttlMs = 0): TransactionItem {
  return { keyspace: '', key: Buffer.from(key), operation: 'increment', increment: { delta, ttlMs } };
}

/** The transaction clients of one simulation. */
export class TransactionWorkload {
  /** The number of tasks that have not ended. */
  open = 0;
  readonly #deps: TransactionClientDeps;
  readonly #world: World;
  readonly #thinkMs: number;
  #appends = 0;
  #clients = 0;
  #isStopped = false;

  /** Starts the clients. */
  constructor(deps: TransactionClientDeps) {
    this.#deps = deps;
    this.#world = deps.world;
    this.#thinkMs = deps.world.pick([3, 10, 30]);
    for (let count = 0; count < CLIENTS; count += 1) this.#startClient();
  }

  /** Lets the calls in progress end, and starts no more. */
  stop(): void {
    this.#isStopped = true;
  }

  /** Starts a transaction on all accounts and then a snapshot, and repeats each until it succeeds or `isWanted` fails. */
  probe(isWanted: () => boolean, done: () => void): void {
    const client = this.#newClient();
    const touchAll = (): Task => client.transaction('probe', (attempt) => this.#rewriteAccounts(attempt));
    const calls = [touchAll, () => this.#snapshot(client)];
    this.#spawn(this.#repeatUntilDone(calls, isWanted), done);
  }

  /** Starts reading all lists, so that the history shows which appends have taken effect. */
  readAllLists(): void {
    const client = this.#newClient();
    const keys = Array.from({ length: this.#firstList + ACTIVE_LISTS }, (_, number) => listKey(number));
    const calls = client.slices.map((slice) => () => this.#readPages(client, slice, keys));
    this.#spawn(this.#repeatUntilDone(calls, () => true));
  }

  /** Checks the history and the sum of the accounts. Call it once everything has ended. */
  check(): void {
    this.#deps.history.check();
    const states = this.#deps.checks.transactions.currentStates();
    this.#checkSum(
      'the committed logs',
      ACCOUNTS.map((key) => Number(states.get(userName(key))?.content ?? 0)),
    );
  }

  // ---------------------------------------------------------------- clients

  #spawn(task: Task, done = (): void => {}): void {
    this.open += 1;
    spawn(this.#world, task, () => {
      this.open -= 1;
      done();
    });
  }

  #newClient(): TransactionClient {
    const routers = this.#world.chance(0.5) ? this.#deps.routers : [];
    return new TransactionClient(`t${++this.#clients}`, { ...this.#deps, routers });
  }

  #startClient(): void {
    const client = this.#newClient();
    this.#world.count('transaction client started');
    for (let count = 0; count < WORKERS_PER_CLIENT; count += 1) this.#spawn(this.#work(client));
    this.#world.schedule(this.#world.between(0, 2 * LIFETIME_MS), () => {
      if (this.#isStopped) return;
      client.kill();
      this.#startClient();
    });
  }

  *#work(client: TransactionClient): Task {
    for (;;) {
      yield* sleep(this.#world.between(0, 2 * this.#thinkMs));
      if (this.#isStopped || client.isDead) return;
      // An error that comes at once would otherwise make the client spin.
      if (!(yield* this.#succeeds(this.#nextCall(client)))) yield* sleep(50);
    }
  }

  *#repeatUntilDone(calls: readonly (() => Task)[], isWanted: () => boolean): Task {
    for (const call of calls) while (isWanted() && !(yield* this.#succeeds(call()))) yield* sleep(50);
  }

  *#succeeds(task: Task): Task<boolean> {
    const error = yield* settled(task);
    if (!(error instanceof RingkeepError)) return true;
    this.#world.check(
      EXPECTED_ERRORS.has(error.code) || retryClass(error.code) !== 'never',
      () => `a transaction client gets ${error.code}: ${error.message}`,
    );
    this.#world.trace(`a transaction client gets ${error.code}: ${error.message}`);
    this.#world.count(`transaction client got ${error.code}`);
    return false;
  }

  #nextCall(client: TransactionClient): Task {
    const world = this.#world;
    const roll = world.random.next();
    if (roll < 0.24) return client.transaction('append', (attempt) => this.#appendToLists(client, attempt));
    if (roll < 0.32) return client.transaction('read', (attempt) => this.#readLists(attempt));
    if (roll < 0.48) return client.transaction('transfer', (attempt) => this.#transfer(attempt));
    if (roll < 0.53) return this.#audit(client);
    if (roll < 0.75) return client.transaction('write', (attempt) => this.#writeSharedKeys(client, attempt));
    if (roll < 0.84) return this.#getList(client);
    if (roll < 0.89) return this.#swapList(client);
    if (roll < 0.94) return this.#readPages(client, world.pick(client.slices), this.#activeLists());
    return this.#snapshot(client);
  }

  /** Returns between 1 and `max` different keys, in random order. */
  #pickKeys(keys: readonly string[], max: number): string[] {
    const count = 1 + this.#world.random.integer(max);
    return [...new Set(Array.from({ length: count }, () => this.#world.pick(keys)))];
  }

  // ---------------------------------------------------------------- lists

  get #firstList(): number {
    return Math.floor(this.#appends / APPENDS_PER_LIST);
  }

  #activeLists(): string[] {
    return Array.from({ length: ACTIVE_LISTS }, (_, at) => listKey(this.#firstList + at));
  }

  /** Reads some lists by gets or by a scan, and returns them by key. */
  *#observeLists(attempt: Attempt): Task<Map<string, string[]>> {
    const active = this.#activeLists();
    if (this.#world.chance(0.25)) {
      const keys = active.slice(this.#world.random.integer(ACTIVE_LISTS - 1));
      const range = { from: keys[0]!, to: `${keys.at(-1)}~` };
      const rows = yield* attempt.scan(range);
      attempt.steps.push(scanStep(range, rows));
      return new Map(keys.map((key) => [key, listOf(rows.find((row) => toLatin1(row.key) === key))]));
    }
    const keys = this.#pickKeys(active, 4);
    const values = yield* all(keys.map((key) => attempt.get(key)));
    const lists = new Map(keys.map((key, at) => [key, listOf(values[at])]));
    for (const [key, list] of lists) attempt.steps.push({ op: 'read', key, list });
    return lists;
  }

  /** Reads twice in sequence, so that other transactions can commit in between. */
  *#readLists(attempt: Attempt): Task {
    yield* this.#observeLists(attempt);
    yield* this.#observeLists(attempt);
  }

  *#appendToLists(client: TransactionClient, attempt: Attempt): Task {
    const lists = yield* this.#observeLists(attempt);
    for (const key of this.#pickKeys([...lists.keys()], 3)) {
      const element = client.uniqueText();
      attempt.steps.push({ op: 'append', key, element });
      attempt.items.push(putItem(key, [...lists.get(key)!, element].join()));
      this.#appends += 1;
    }
  }

  *#getList(client: TransactionClient): Task {
    const world = this.#world;
    const [key, calledAt] = [world.pick(this.#activeLists()), world.now];
    const value = yield* client.get(key, {
      level: world.pick(['READ_LINEARIZABLE', 'READ_QUORUM'] as const),
    });
    this.#deps.history.add(client.id, 'get', [{ op: 'read', key, list: listOf(value) }], calledAt, 'ok');
  }

  /** Appends to a list with a plain conditional put. */
  *#swapList(client: TransactionClient): Task {
    const [key, element] = [this.#world.pick(this.#activeLists()), client.uniqueText()];
    const stored = yield* client.get(key);
    const list = listOf(stored);
    const condition = {
      kind: stored.found ? 'CONDITION_VERSION' : 'CONDITION_ABSENT',
      version: stored.version,
    } as const;
    const { put } = putItem(key, [...list, element].join());
    const calledAt = this.#world.now;
    const receipt = yield* settled(
      client.call<{ applied: boolean }>({
        kind: 'put',
        resultOf: asReceipt,
        key: Buffer.from(key),
        put: put!,
        condition,
      }),
    );
    const result =
      receipt instanceof RingkeepError ? receipt.outcome : receipt.applied ? 'ok' : 'not_applied';
    const steps: TransactionStep[] = [
      { op: 'read', key, list },
      { op: 'append', key, element },
    ];
    this.#deps.history.add(client.id, 'compare-and-swap', steps, calledAt, result);
  }

  /** Reads the lists of one partition with a plain scan. Each page is one atomic read of the keys that it covers. */
  #readPages(client: TransactionClient, slice: Slice, keys: readonly string[]): Task {
    const onPage = (scan: ScanOperation & Slice, page: ScanPage, calledAt: number): void => {
      const { from, to } = spanOfPage('', scan, page);
      const steps = keys
        .filter((key) => partitionOf(Buffer.from(key), scan.modulus) === scan.partition)
        .filter((key) => from <= userName(key) && userName(key) < to)
        .map((key): TransactionStep => {
          return { op: 'read', key, list: listOf(page.rows.find((row) => toLatin1(row.key) === key)) };
        });
      this.#deps.history.add(client.id, 'page', steps, calledAt, 'ok');
    };
    return client.scan(slice, { from: keys[0]!, to: `${keys.at(-1)}~` }, onPage);
  }

  // ---------------------------------------------------------------- accounts

  /** Moves an amount between accounts. It either increments an account, or reads it and puts the new balance. */
  *#transfer(attempt: Attempt): Task {
    const world = this.#world;
    const from = world.pick(ACCOUNTS);
    const receivers = this.#pickKeys(
      ACCOUNTS.filter((key) => key !== from),
      2,
    );
    const amount = 1 + world.random.integer(1_000);
    for (const key of [from, ...receivers]) {
      const delta = key === from ? -amount * receivers.length : amount;
      if (world.chance(0.7)) attempt.items.push(incrementItem(key, delta));
      else attempt.items.push(putItem(key, String(amountOf(yield* attempt.get(key)) + delta), CODEC_COUNTER));
    }
  }

  *#rewriteAccounts(attempt: Attempt): Task {
    const values = yield* all(ACCOUNTS.map((key) => attempt.get(key)));
    attempt.items.push(
      ...ACCOUNTS.map((key, at) => putItem(key, String(amountOf(values[at]!)), CODEC_COUNTER)),
    );
  }

  *#audit(client: TransactionClient): Task {
    const balances = yield* client.transaction<Stored[]>('audit', (attempt) =>
      this.#world.chance(0.5) ? attempt.scan(ALL_ACCOUNTS) : all(ACCOUNTS.map((key) => attempt.get(key))),
    );
    this.#checkSum(`${client.id}'s audit`, balances.map(amountOf));
    this.#world.count('transaction summed the accounts');
  }

  #checkSum(reader: string, balances: readonly number[]): void {
    const sum = balances.reduce((total, balance) => total + balance, 0);
    this.#world.check(
      sum === 0,
      () => `the accounts in ${reader} sum to ${sum}, not 0: ${balances.join(' ')}`,
    );
  }

  // ---------------------------------------------------------------- the keys of the plain clients

  *#writeSharedKeys(client: TransactionClient, attempt: Attempt): Task {
    const { world, workload } = this.#deps;
    const { keys, counters, saltedCounters } = workload;
    const shared = [...keys, keys[0]!, ...counters];
    if (world.chance(0.1)) yield* attempt.scan({ from: 'k', to: 'l' });
    else if (world.chance(0.5))
      yield* all(
        this.#pickKeys([...shared, ...saltedCounters.slice(0, 1)], 2).map((key) => attempt.get(key)),
      );
    for (const key of this.#pickKeys(shared, 4)) attempt.items.push(this.#nextItem(client, key));
    if (saltedCounters.length > 0 && world.chance(0.3))
      attempt.items.push(incrementItem(world.pick(saltedCounters), 1));
  }

  #nextItem(client: TransactionClient, key: string): TransactionItem {
    const { world, workload, checks } = this.#deps;
    const ttlMs = world.chance(0.3) ? nextTtl(world) : 0;
    if (workload.counters.includes(key)) return incrementItem(key, 1, ttlMs);
    const roll = world.random.next();
    const condition =
      roll < 0.1 || world.chance(0.15) ? nextCondition(world, checks.versionOf(key), 'put') : null;
    const base = { keyspace: '', key: Buffer.from(key), condition };
    if (roll < 0.1) return { ...base, operation: 'check', check: {} };
    if (roll < 0.25) return { ...base, operation: 'delete', delete: {} };
    return { ...putItem(key, client.uniqueText(), CODEC_BYTES, ttlMs), condition };
  }

  // ---------------------------------------------------------------- snapshots

  *#snapshot(client: TransactionClient): Task {
    const calledAt = this.#world.now;
    const reader = new SnapshotReader(client);
    const rows = yield* reader.read();
    const startingWith = (letter: string): ScanRow[] =>
      rows.filter(({ key }) => toLatin1(key).startsWith(letter));
    const steps = [scanStep({ from: 'l', to: 'm' }, startingWith('l'))];
    this.#deps.history.add(client.id, 'snapshot', steps, calledAt, 'ok', reader.takenAt);
    this.#checkSum(`${client.id}'s snapshot`, startingWith('a').map(amountOf));
  }
}
