/**
 * A simulated client that runs transactions with the production engine. It sends the same requests in the same order
 * as run.ts, attempt.ts and requests.ts of src/client/transactions/, but as tasks on virtual time, and checks every
 * reply against the ghost logs.
 */
import type { ScanPage, ScanRow } from '../../../src/client/calls/results.ts';
import { Session } from '../../../src/client/calls/session.ts';
import { asStored } from '../../../src/client/calls/specs.ts';
import { asPage } from '../../../src/client/features/scan.ts';
import { boundsOf, spanOfPage } from '../../../src/client/transactions/patches.ts';
import { NO_BYTES, toLatin1 } from '../../../src/common/bytes.ts';
import { type Outcome, RingkeepError } from '../../../src/common/errors.ts';
import type { TransactionStep } from '../../../src/common/history.ts';
import { RESERVATION_MS_MAX } from '../../../src/common/limits.ts';
import { modulusOf, type PartitionMap, type Slice, slicesOf } from '../../../src/common/partition-map.ts';
import type {
  Receipt,
  Reply,
  ScanOperation,
  TransactionConflict,
  TransactionItem,
  TransactionRead,
  Value,
} from '../../../src/wire/protocol/messages.ts';
import { conflictError, partitionOfRead } from '../../../src/wire/protocol/transactions.ts';
import type { ClientChecks, Operation } from '../checks/client-checks.ts';
import { forkScan, type RangeChecks, type ScanState } from '../checks/range-checks.ts';
import { type Commit, userName } from '../checks/transaction-checks.ts';
import type { TransactionHistory } from '../checks/transaction-history.ts';
import type { World } from '../world.ts';
import { type CallSpec, RangeClient, type RangeClientDeps } from './range-client.ts';
import { all, allSettled, settled, sleep, type Task, unwrap, wait } from './tasks.ts';
import { DEFAULT_READ, SINGLE_KEY, type Workload } from './workload.ts';

/** The dependencies of a transaction client. */
export interface TransactionClientDeps extends RangeClientDeps {
  readonly checks: ClientChecks;
  readonly ranges: RangeChecks;
  readonly history: TransactionHistory;
  readonly workload: Workload;
}

/** The keys with `from <= key < to`. */
export interface KeyRange {
  readonly from: string;
  readonly to: string;
}

/** One run of a transaction's function. */
export class Attempt {
  readonly reads: TransactionRead[] = [];
  /** The writes and checks. The function names each key at most once, and does not read a key after writing it. */
  readonly items: TransactionItem[] = [];
  /** The function's operations on lists, for the history. */
  readonly steps: TransactionStep[] = [];
  readonly #client: TransactionClient;
  readonly #deadline: number;

  constructor(client: TransactionClient, deadline: number) {
    this.#client = client;
    this.#deadline = deadline;
  }

  /** Reads a key, and adds it to the reads that the commit validates. */
  *get(key: string): Task<Value> {
    const value = yield* this.#client.get(key, { transactional: { tracked: true } }, this.#deadline);
    this.reads.push({ keyspace: '', key: Buffer.from(key), index: value.seenIndex });
    return value;
  }

  /** Reads a range in all partitions, likewise, and returns its rows in key order. */
  *scan(range: KeyRange): Task<ScanRow[]> {
    const rows: ScanRow[] = [];
    const onPage = (scan: ScanOperation & Slice, page: ScanPage): void => {
      const { from: key, to } = boundsOf('', spanOfPage('', scan, page));
      const modulus = scan.modulus > this.#client.map.basePartitions ? { modulus: scan.modulus } : {};
      this.reads.push({
        keyspace: '',
        key,
        to,
        ...modulus,
        isRange: true,
        partition: scan.partition,
        index: page.index,
      });
      rows.push(...page.rows);
    };
    const options = { isTracked: true, deadline: this.#deadline };
    yield* all(this.#client.slices.map((slice) => this.#client.scan(slice, range, onPage, options)));
    return rows.sort((a, b) => Buffer.compare(a.key, b.key));
  }
}

/** The function of a transaction. */
export type Body<R> = (attempt: Attempt) => Task<R>;

/** The state of one transaction across its attempts. */
interface Run {
  readonly label: string;
  readonly deadline: number;
  /** The id of the reservation. Empty until the transaction needs one. */
  reservation: string;
}

/** The options of `TransactionClient.scan`. */
interface ScanOptions {
  readonly isTracked?: boolean;
  readonly deadline?: number;
  /** The view to read, and the log index that it must show. */
  readonly view?: { readonly id: string; readonly index: number };
}

/** After a conflict, no further attempt begins with less time left. */
const COMMIT_MARGIN_MS = 300;

const asWireReceipt = ({ receipt }: Reply): Receipt => receipt!;

function isSplitRefusal(result: unknown): boolean {
  return result instanceof RingkeepError && result.code === 'PARTITION_SPLIT';
}

export class TransactionClient {
  readonly id: string;
  readonly deps: TransactionClientDeps;
  isDead = false;
  readonly #world: World;
  readonly #client: RangeClient;
  readonly #session = new Session();
  #lastNumber = 0;

  constructor(id: string, deps: TransactionClientDeps) {
    this.id = id;
    this.deps = deps;
    this.#world = deps.world;
    this.#client = new RangeClient(id, deps);
  }

  /** The partitions, as far as this client knows them. */
  get map(): PartitionMap {
    return this.#client.map;
  }

  get slices(): Slice[] {
    return slicesOf(this.map);
  }

  /** Takes note of a slice that a reply has named. */
  learn(slice: Slice): void {
    this.#client.learn(slice);
  }

  /** Ends the client's process, whatever it is doing. */
  kill(): void {
    this.isDead = true;
    this.#world.trace(`${this.id} dies`);
    this.#client.kill();
  }

  /** Returns a text that no client has used before. */
  uniqueText(): string {
    return `${this.id}.${++this.#lastNumber}`;
  }

  // ---------------------------------------------------------------- single requests

  /** Sends a request, and returns its result or error together with the name of its request id. */
  *#request<T>(spec: CallSpec, deadline: number): Task<{ result: T | RingkeepError; name: string }> {
    const timeoutMs = Math.max(1, deadline - this.#world.now);
    let nameOf = (): string => '';
    const result = yield* wait<T | RingkeepError>((resume) => {
      const operation = this.#client.send<T>(spec, timeoutMs, (value, error) => resume(error ?? value!));
      nameOf = () => this.#client.requestNameOf(operation);
    });
    return { result, name: nameOf() };
  }

  /** Sends a request and returns its result. Throws `RingkeepError`. */
  *call<T>(spec: CallSpec, deadline = this.#newDeadline()): Task<T> {
    return unwrap((yield* this.#request<T>(spec, deadline)).result);
  }

  #newDeadline(): number {
    return this.#world.now + this.deps.workload.timeoutMs;
  }

  /** Reads a key, linearizably unless `fields` has another level. */
  *get(key: string, fields: Partial<CallSpec> = {}, deadline?: number): Task<Value> {
    const { seenIndex, transactions } = this.deps.checks;
    const calledAt = this.#world.now;
    const spec = { kind: 'get', resultOf: asStored, key: Buffer.from(key), ...fields } as const;
    const value = yield* this.call<Value>(spec, deadline);
    seenIndex.check(this.id, { keyspace: '', key: spec.key, sessionIndex: 0 }, value);
    const name = userName(key);
    // A transaction's get may be outdated. The history shows whether such a transaction has succeeded.
    if (fields.level !== 'READ_SESSION' && !fields.transactional)
      transactions.checkFresh(this.id, calledAt, value.partition, value.seenIndex, (each) => each === name);
    return value;
  }

  /** Reads a range of one slice, in a random direction and with pages of a random size. */
  *scan(
    slice: Slice,
    { from, to }: KeyRange,
    onPage: (scan: ScanOperation & Slice, page: ScanPage, calledAt: number) => void,
    { isTracked = false, deadline, view }: ScanOptions = {},
  ): Task {
    const { world, ranges } = this.deps;
    const scan: ScanOperation & Slice = {
      ...slice,
      cursor: NO_BYTES,
      from: Buffer.from(from),
      to: Buffer.from(to),
      allKeyspaces: false,
      content: 'SCAN_ROWS',
      bytesMax: 100_000,
      view: view?.id ?? '',
      reverse: world.chance(0.3),
      rowsMax: world.pick(view ? [8, 100] : [1, 100, 100]),
    };
    const first: ScanState = {
      client: this.id,
      scan,
      view: view?.index ?? null,
      seenKeys: [],
      first: 0,
      last: 0,
    };
    const transactional = isTracked ? { tracked: true } : null;
    const unfinished = [first];
    for (let state = unfinished.pop(); state !== undefined; state = unfinished.pop()) {
      const next = { ...state.scan, cursor: Buffer.from(state.cursor ?? '', 'latin1') };
      const start = ranges.beginRequest(next);
      const spec = {
        kind: 'scan',
        resultOf: asPage,
        scan: next,
        modulus: next.modulus,
        transactional,
      } as const;
      const result = yield* settled(this.call<ScanPage>(spec, deadline));
      if (isSplitRefusal(result)) {
        unfinished.push(...forkScan(state));
        continue;
      }
      const page = unwrap(result);
      ranges.page(state, start, page);
      onPage(next, page, start.at);
      if (page.cursor.length > 0) unfinished.push(state);
    }
  }

  // ---------------------------------------------------------------- transactions

  /** Runs a transaction, again after each conflict, and returns the result of its function. Throws `RingkeepError`. */
  *transaction<R>(label: string, body: Body<R>): Task<R> {
    const world = this.#world;
    const run: Run = { label, deadline: this.#newDeadline(), reservation: '' };
    const startedAt = world.now;
    // The SDK reserves after one conflict or two. Here it is more often one, because conflicts are fewer.
    const reserveAfter = world.pick([1, 1, 2]);
    const reserved = new Set<number>();
    try {
      for (let conflicts = 1; ; conflicts += 1) {
        const attempt = new Attempt(this, run.deadline);
        const calledAt = world.now;
        const value = yield* body(attempt);
        const end =
          attempt.items.length > 0
            ? this.#commit(run, attempt, calledAt)
            : this.#validate(run, attempt, calledAt);
        const conflict = yield* end;
        if (conflict === null) {
          if (run.reservation !== '') world.count('transaction succeeded after a reservation');
          return value;
        }
        world.count(`transaction conflict: ${conflict.reason}`);
        world.trace(`${this.id}'s ${label} conflicts on ${toLatin1(conflict.key)}: ${conflict.reason}`);
        const attemptMs = world.now - calledAt;
        yield* sleep(world.between(0, Math.min(50, 2 ** conflicts)));
        if (run.deadline - world.now < COMMIT_MARGIN_MS) throw conflictError(conflict, conflicts);
        if (conflicts < reserveAfter) continue;
        run.reservation ||= `${startedAt.toFixed(0).padStart(9, '0')}${this.uniqueText()}`;
        for (const partition of yield* this.#reserve(run, attempt, attemptMs)) reserved.add(partition);
      }
    } finally {
      yield* allSettled([...reserved].map((partition) => this.#sendValidate(run, partition, [])));
    }
  }

  #inPartition(partition: number, reads: readonly TransactionRead[]): TransactionRead[] {
    return reads.filter((read) => partitionOfRead(read, this.map) === partition);
  }

  /** Reserves the keys of an attempt for the next one, and returns their partitions. */
  *#reserve({ reservation, deadline }: Run, attempt: Attempt, attemptMs: number): Task<number[]> {
    const keysOf = (isChecked: boolean): TransactionRead[] =>
      attempt.items.flatMap(({ key, check }) =>
        Boolean(check) === isChecked ? { keyspace: '', key, index: 0 } : [],
      );
    const durationMs = Math.ceil(Math.min(RESERVATION_MS_MAX, RESERVATION_MS_MAX / 4 + 4 * attemptMs));
    const requests = this.slices
      .map(({ partition }) => ({
        partition,
        reservation,
        durationMs,
        reads: this.#inPartition(partition, [...attempt.reads, ...keysOf(true)]),
        writes: this.#inPartition(partition, keysOf(false)),
      }))
      .filter(({ reads, writes }) => reads.length + writes.length > 0);
    const halfway = (this.#world.now + deadline) / 2;
    yield* allSettled(
      requests.map((reserve) =>
        this.call(
          {
            kind: 'reserve',
            resultOf: asWireReceipt,
            modulus: modulusOf(reserve.partition, this.map),
            transactional: { reserve },
          },
          halfway,
        ),
      ),
    );
    return requests.map(({ partition }) => partition);
  }

  #sendValidate({ reservation, deadline }: Run, partition: number, reads: TransactionRead[]): Task<Receipt> {
    const transactional = { validate: { partition, reads, reservation } };
    return this.call(
      { kind: 'validate', resultOf: asWireReceipt, modulus: modulusOf(partition, this.map), transactional },
      deadline,
    );
  }

  /** Validates reads in their partitions. The reads of a partition that has been split are grouped again. */
  *#findConflict(run: Run, reads: readonly TransactionRead[]): Task<TransactionConflict | null> {
    const groups = this.slices
      .map(({ partition }) => ({ partition, group: this.#inPartition(partition, reads) }))
      .filter(({ group }) => group.length > 0);
    const results = yield* allSettled(
      groups.map(({ partition, group }) => this.#sendValidate(run, partition, group)),
    );
    const conflicts: (TransactionConflict | null)[] = [];
    for (const [at, result] of results.entries())
      conflicts.push(
        isSplitRefusal(result)
          ? yield* this.#findConflict(run, groups[at]!.group)
          : unwrap(result).transaction!.conflict,
      );
    return conflicts.find(Boolean) ?? null;
  }

  *#validate(run: Run, { reads, steps }: Attempt, calledAt: number): Task<TransactionConflict | null> {
    const { checks, history } = this.deps;
    if (reads.length > 0) {
      const moment = checks.transactions.now();
      const conflict = yield* this.#findConflict(run, reads);
      if (conflict) return conflict;
      history.addValidation(`${this.id}'s ${run.label}`, reads, moment);
      this.#world.count('transaction validated');
    }
    history.add(this.id, run.label, steps, calledAt, 'ok');
    return null;
  }

  /** Commits an attempt. Returns its conflict, or null if it has committed or one of its conditions has failed. */
  *#commit(run: Run, { items, reads, steps }: Attempt, calledAt: number): Task<TransactionConflict | null> {
    const { history } = this.deps;
    const world: World = this.#world;
    const { key } = items[0]!;
    const writes = items.flatMap((item) => this.#beginWrite(item));
    const { result, name } = yield* this.#request<Receipt>(
      {
        kind: 'transact',
        resultOf: asWireReceipt,
        key,
        batch: items,
        session: this.#session,
        ack: world.chance(0.1) ? 'ACK_ALL' : 'ACK_QUORUM',
        transactional: { transact: { items, reads, reservation: run.reservation } },
      },
      run.deadline,
    );
    const isError = result instanceof RingkeepError;
    const outcome = isError ? result.outcome : result.transaction!.id === '' ? 'not_applied' : 'applied';
    const label = `${this.id}'s ${run.label} ${name}`;
    world.trace(`${label} ends: ${outcome} ${isError ? result.code : result.transaction!.id}`);
    history.add(this.id, run.label, steps, calledAt, outcome === 'applied' ? 'ok' : outcome);
    const commit = history.addCommitRequest({ label, key, name, reads }, outcome);
    // After an error, other partitions may not have applied their parts yet, so their weaker reads promise nothing.
    this.#endWrites(
      writes,
      { place: toLatin1(key), request: name },
      isError && commit ? 'unknown' : outcome,
      commit,
    );
    if (isError) {
      world.count(`transaction failed with the outcome ${outcome}`);
      throw result;
    }
    if (result.conditionFailed) {
      const hasCause = result.items.some((item, at) => item.conditionFailed && items[at]!.condition);
      world.check(hasCause, () => `${label} does not say which condition has failed`);
      world.count('transaction condition failed');
    }
    if (commit !== undefined && world.chance(0.3)) yield* this.#readOwnWrite(commit, items);
    return result.transaction!.conflict;
  }

  /** Adds a write to the history of its key, if it is a key that plain clients also use. */
  #beginWrite({
    key: bytes,
    operation: kind,
    condition = null,
    put,
    increment,
  }: TransactionItem): Operation[] {
    const { checks, workload } = this.deps;
    const key = toLatin1(bytes);
    const isShared = [workload.keys, workload.counters, workload.saltedCounters].some((keys) =>
      keys.includes(key),
    );
    if (!isShared || kind === 'check') return [];
    const input = put ? toLatin1(put.value) : String(increment?.delta ?? '');
    const operation = checks.call({
      ...SINGLE_KEY,
      ...DEFAULT_READ,
      kind,
      key,
      input,
      condition,
      ttlMs: (put ?? increment)?.ttlMs ?? 0,
      ack: 'quorum',
      client: this.id,
      request: '',
      seen: null,
    });
    return [operation];
  }

  #endWrites(
    writes: readonly Operation[],
    pin: Operation['pins'][number],
    outcome: Outcome,
    commit?: Commit,
  ): void {
    const { checks } = this.deps;
    for (const write of writes) {
      write.request = pin.request;
      write.pins.push(pin);
      const version = outcome === 'applied' ? checks.transactions.writeIndex(commit!, write.key) : 0;
      checks.onTransactionWrite(write, outcome, version);
    }
  }

  /** Checks that a session read shows a write of a transaction that the session has committed. */
  *#readOwnWrite(commit: Commit, items: readonly TransactionItem[]): Task {
    const world: World = this.#world;
    const item = items.findLast(({ check }) => !check);
    if (item === undefined) return;
    const key = toLatin1(item.key);
    const value = yield* settled(this.get(key, { level: 'READ_SESSION', session: this.#session }));
    if (value instanceof RingkeepError) return;
    const written = this.deps.checks.transactions.writeIndex(commit, key);
    world.check(
      value.seenIndex >= written,
      () =>
        `${this.id} reads ${key} in its session as of ${value.seenIndex}, before its own commit at ${written}`,
    );
    world.count('transaction read back in its session');
  }
}
