/**
 * Runs an import of lost writes that name their transactions. It commits them in their order, several at a time.
 * INVARIANT: the rules judge a transaction by values that its commit has read, so no write of a program comes between.
 */

import { nameOf } from '../client/contention/index.ts';
import type { KeyspaceContext } from '../client/context/index.ts';
import type { Ack } from '../client/index.ts';
import type { Attempt } from '../client/transactions/index.ts';
import { RingkeepError } from '../common/errors.ts';
import { pushAll } from '../common/structures/arrays.ts';
import { invalidArgument } from '../environment/index.ts';
import { type BadLine, badLineOf, formatBadLine } from './bad-line.ts';
import { BAD_LINES_KEPT } from './checkpoint.ts';
import { deleteIfExpired } from './export-row.ts';
import { LINE_ERROR_CODES } from './importer.ts';
import type { Input } from './input.ts';
import { type Line, START } from './line-splitter.ts';
import { catalogRowOf, isCollectionRow } from './lost-collections.ts';
import { type LostTransaction, type MarkedRow, readTransactions } from './lost-input.ts';
import { CAUSES, type Cause, HARMLESS_CAUSES, LostRules, whyUnsafe } from './lost-rules.ts';
import { type Dating, itemOf, Receipts, readDating } from './lost-target.ts';
import { describeHazard, isGuarded } from './merge-rules.ts';
import { OverwriteCounter } from './overwrites.ts';
import { RejectedLines } from './rejected-lines.ts';
import type { ImportOutcome, ImportReporter, ImportSummary, LeftOut, RunFlags } from './run.ts';
import { missingKeyspaceError, retarget } from './target-keyspace.ts';

/** A commit ends at this many keys or bytes. Only a single transaction can make it larger. */
const COMMIT_ROWS = 128;
const COMMIT_BYTES = 256 * 1024;
/** The number of transactions of each cause whose lines the summary names. */
const LINES_NAMED = 10;

interface LostFlags extends RunFlags {
  readonly ack?: Ack;
}

/** The transactions that wait for the next commit. Those with a cause only keep their place in the file of rejected lines. */
interface Waiting {
  readonly transaction: LostTransaction;
  readonly cause: Cause | null;
}

function isRefusal(error: unknown): error is RingkeepError {
  return (
    error instanceof RingkeepError && (LINE_ERROR_CODES.has(error.code) || error.code === 'BATCH_TOO_LARGE')
  );
}

/** One run of such an import. */
export class LostRun {
  readonly #context: KeyspaceContext;
  readonly #open: () => Promise<Input>;
  readonly #flags: LostFlags;
  readonly #reporter: ImportReporter;
  readonly #startedAt = performance.now();
  readonly #rules: LostRules;
  readonly #counts = { imported: 0, deleted: 0, importedEarlier: 0, withheld: 0, excluded: 0, bad: 0 };
  readonly #overwrites = new OverwriteCounter();
  readonly #leftOut = new Map<Cause, LeftOut>();
  readonly #badLines: BadLine[] = [];
  #target: { readonly receipts: Receipts; readonly dating: Dating } | null = null;
  #rejected: RejectedLines | null = null;
  #waiting: Waiting[] = [];
  #waitingSize = { rows: 0, bytes: 0 };
  /** The last line of the last transaction that was read, and the one up to which all are imported or left out. */
  #read: Pick<Line, 'number' | 'end'> = START;
  #done = this.#read;
  #isStopped = false;

  /** `open` opens the input from its beginning. */
  constructor(
    context: KeyspaceContext,
    open: () => Promise<Input>,
    flags: LostFlags,
    reporter: ImportReporter,
  ) {
    this.#context = context;
    this.#open = open;
    this.#flags = flags;
    this.#rules = new LostRules(flags);
    this.#reporter = reporter;
  }

  /** Runs the import. Rejects with the error that has stopped it. An input that is refused changes nothing. */
  async run(): Promise<ImportOutcome> {
    await this.#survey();
    const input = await this.#open();
    this.#rejected = new RejectedLines(input, this.#flags.rejected, false);
    const stop = (): void => {
      this.#isStopped = true;
    };
    process.once('SIGINT', stop).once('SIGTERM', stop);
    const endProgress = this.#reporter.showProgress(() => ({
      count: this.#counts.imported,
      bytes: input.bytesRead(),
      total: input.size,
    }));
    let complete = false;
    try {
      complete = await this.#importAll(input);
    } finally {
      endProgress();
      process.off('SIGINT', stop).off('SIGTERM', stop);
      input.close();
      this.#rejected?.close();
      await this.#reporter.summary(this.#summary(complete), { isRefused: false, hasCheckpoint: true });
    }
    if (!complete) return 'interrupted';
    const lacksWrites = this.#leftOut.keys().some((cause) => !HARMLESS_CAUSES.includes(cause));
    return this.#counts.bad > 0 || lacksWrites ? 'partial' : 'complete';
  }

  /** Reads the input for the first time, and then what the cluster knows of its promotion. */
  async #survey(): Promise<void> {
    const { maxErrors, fromKeyspace, toKeyspace } = this.#flags;
    const input = await this.#open();
    let [bad, isSelected] = [0, false];
    let promotion: string | undefined;
    const onBadLine = (line: BadLine): void => {
      if (++bad > maxErrors)
        throw invalidArgument(
          `more than ${maxErrors} bad lines, so nothing was imported; the last one is ${formatBadLine(line)}; --max-errors allows more`,
        );
    };
    try {
      for await (const transaction of readTransactions(input, onBadLine)) {
        promotion = transaction.promotion;
        isSelected ||= this.#isSelected(transaction);
        this.#rules.survey(transaction);
      }
    } finally {
      input.close();
    }
    if (promotion === undefined) return;
    if (!isSelected) throw missingKeyspaceError(input.name, this.#flags);
    const receipts = await Receipts.read(
      this.#context,
      promotion,
      toKeyspace === fromKeyspace ? undefined : toKeyspace,
      (ids) => this.#rules.noteReceipts(ids),
    );
    this.#target = { receipts, dating: await readDating(this.#context, promotion) };
  }

  #isSelected({ rows }: LostTransaction): boolean {
    return rows.some((row) => retarget(row, this.#flags) !== null);
  }

  /** Resolves with false if it was interrupted. */
  async #importAll(input: Input): Promise<boolean> {
    const onBadLine = (bad: BadLine, line: Line): void => {
      this.#noteBad(bad);
      this.#keep(line);
    };
    for await (const transaction of readTransactions(input, onBadLine)) {
      const { rows, id } = transaction;
      const bytes = rows.reduce((sum, { key, value }) => sum + key.length + value.length, 0);
      const isFull =
        this.#waitingSize.rows + rows.length > COMMIT_ROWS || this.#waitingSize.bytes + bytes > COMMIT_BYTES;
      // An id occurs twice if the user has copied lines.
      if (isFull || this.#waiting.some((each) => each.transaction.id === id)) await this.#flush();
      if (this.#isStopped) return false;
      if (!this.#isSelected(transaction)) this.#counts.excluded += rows.length;
      else if (this.#rules.isImported(transaction)) {
        this.#counts.importedEarlier += rows.length;
        this.#rules.noteImported(transaction);
      } else {
        this.#waiting.push({ transaction, cause: whyUnsafe(transaction, this.#flags, Date.now()) });
        this.#waitingSize.rows += rows.length;
        this.#waitingSize.bytes += bytes;
      }
      this.#read = transaction.lines.at(-1)!;
    }
    await this.#flush();
    return true;
  }

  async #flush(): Promise<void> {
    const waiting = this.#waiting;
    this.#waiting = [];
    this.#waitingSize = { rows: 0, bytes: 0 };
    const causes = await this.#commit(
      waiting.flatMap(({ transaction, cause }) => (cause ? [] : transaction)),
    );
    for (const { transaction, cause } of waiting) {
      const found = cause ?? causes.shift();
      if (found) this.#noteLeftOut(transaction, found);
    }
    this.#done = this.#read;
  }

  /** Imports those of the transactions that the rules accept. Resolves with the cause of each, or with null for it. */
  async #commit(transactions: readonly LostTransaction[]): Promise<(Cause | null)[]> {
    if (transactions.length === 0) return [];
    let causes: (Cause | null)[] = [];
    try {
      await this.#target!.receipts.commit(this.#flags.ack, async (attempt) => {
        causes = await this.#write(attempt, transactions);
        return transactions.filter((_, at) => causes[at] === null).map(({ id }) => id);
      });
    } catch (error) {
      if (!isRefusal(error)) throw error;
      if (transactions.length > 1) {
        causes = [];
        for (const transaction of transactions) pushAll(causes, await this.#commit([transaction]));
        return causes;
      }
      this.#noteBad(badLineOf(transactions[0]!.lines[0]!, error));
      return ['refused'];
    }
    for (const [at, transaction] of transactions.entries())
      if (causes[at] === null) this.#noteImported(transaction);
    return causes;
  }

  async #write(attempt: Attempt, transactions: readonly LostTransaction[]): Promise<(Cause | null)[]> {
    const keyspaceOf = (row: MarkedRow): string => this.#flags.toKeyspace ?? row.keyspace;
    const read = async (row: MarkedRow) =>
      [
        nameOf(row.keyspace, row.key),
        this.#target!.dating(row.key, await attempt.get(keyspaceOf(row), row.key)),
      ] as const;
    const all = transactions.flatMap(({ rows }) => rows);
    const catalogs = new Map(all.filter(isCollectionRow).map((row) => [row.keyspace, catalogRowOf(row)]));
    const present = new Map(await Promise.all([...all, ...catalogs.values()].map(read)));
    const causes = this.#rules.whyLeftOut(transactions, (row) => present.get(nameOf(row.keyspace, row.key))!);
    const now = Date.now();
    for (const [at, { rows }] of transactions.entries())
      if (causes[at] === null) for (const row of rows) attempt.write(itemOf(row, keyspaceOf(row), now));
    return causes;
  }

  #noteImported(transaction: LostTransaction): void {
    this.#rules.noteImported(transaction);
    for (const row of transaction.rows) {
      this.#counts.imported++;
      if (deleteIfExpired(row, Date.now()).lost === 'delete') this.#counts.deleted++;
      this.#overwrites.add(nameOf(row.keyspace, row.key));
      const { toKeyspace = row.keyspace, mergeManaged } = this.#flags;
      if (mergeManaged && isGuarded(toKeyspace))
        this.#flags.warn(`warning: this ${describeHazard(toKeyspace, 'part')}`);
    }
  }

  #noteLeftOut({ lines }: LostTransaction, cause: Cause): void {
    const before = this.#leftOut.get(cause) ?? { transactions: 0, records: 0, firstLines: [] };
    this.#leftOut.set(cause, {
      cause,
      transactions: before.transactions + 1,
      records: before.records + lines.length,
      firstLines: [...before.firstLines, lines[0]!.number].slice(0, LINES_NAMED),
      message: CAUSES[cause],
    });
    this.#counts.withheld += lines.length;
    for (const line of lines) this.#keep(line);
  }

  #noteBad(line: BadLine): void {
    this.#counts.bad++;
    if (this.#badLines.length === BAD_LINES_KEPT) return;
    this.#badLines.push(line);
    this.#reporter.badLine(line);
  }

  /** Adds a line to the file of rejected lines. */
  #keep({ bytes, number }: Line): void {
    try {
      if (bytes !== null) this.#rejected?.add(bytes);
    } catch (error) {
      this.#rejected = null;
      this.#flags.warn(
        `the lines left out from line ${number} on are not kept (${(error as Error).message})`,
      );
    }
  }

  #summary(complete: boolean): ImportSummary {
    const { imported, bad, ...others } = this.#counts;
    const rejected = this.#rejected?.path;
    const optional = Object.entries({ ...others, overwritten: this.#overwrites.count });
    return {
      imported,
      blank: 0,
      bad,
      ...Object.fromEntries(optional.filter(([, count]) => count > 0)),
      ...(this.#overwrites.isExact ? {} : { overwrittenIsLowerBound: true }),
      leftOut: [...this.#leftOut.values()],
      lines: this.#done.number,
      bytes: this.#done.end,
      resumedAfterLine: 0,
      complete,
      ms: Math.round(performance.now() - this.#startedAt),
      badLines: this.#badLines,
      ...(rejected ? { rejected } : {}),
    };
  }
}
