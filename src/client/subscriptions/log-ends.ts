/**
 * Asks a partition's leader where its log ends, once for all watches that start together. The request lists their ranges,
 * so that each meets its own refusal.
 * INVARIANT: a watch gets the reply to a request that was sent after it asked.
 * INVARIANT: the requests for one partition do not accumulate while it is unavailable.
 */

import { setImmediate as nextTurn } from 'node:timers/promises';
import { RingkeepError } from '../../common/errors.ts';
import { maxOf } from '../../common/structures/arrays.ts';
import type { WatchOperation } from '../../wire/protocol/index.ts';
import { copyError, runDetached } from '../engine/index.ts';
import { isSplit } from '../ranges/index.ts';
import { boundsOf, firstRequestOf, type Interest } from './interest.ts';
import { isTransient, listOf, type Member, type NewsReply, requestAllowed } from './watch-requests.ts';

/** A question outlasts its timeout by this much, because the error of its request says more than that it is late. */
const TIMEOUT_GRACE_MS = 100;

/** The extent of a log. */
export interface LogEnd {
  /** Every write that was acknowledged before the question has at most this index. */
  readonly index: number;
  /** The lowest position at which a watch can resume. */
  readonly oldestIndex: number;
}

/** One watch's question. It ends once, by either method. */
export class EndQuestion implements Member {
  readonly interest: Interest;
  readonly index = 0;
  readonly timeoutMs: number;
  /** In ms on the process's monotonic clock. */
  readonly deadline: number;
  readonly answer = Promise.withResolvers<LogEnd>();
  isOpen = true;
  timer: NodeJS.Timeout | undefined;

  constructor(interest: Interest, timeoutMs: number) {
    this.interest = interest;
    this.timeoutMs = timeoutMs;
    this.deadline = performance.now() + timeoutMs;
  }

  resolve(end: LogEnd): void {
    this.#end();
    this.answer.resolve(end);
  }

  fail(error: RingkeepError): void {
    if (!this.isOpen) return;
    this.#end();
    this.answer.reject(isSplit(error) ? error : copyError(error));
  }

  #end(): void {
    this.isOpen = false;
    clearTimeout(this.timer);
  }
}

/** Sends a request to the leader of the log. */
export type SendToLeader = (
  watch: Required<Pick<WatchOperation, 'subscription'>> & Partial<WatchOperation>,
  timeoutMs?: number,
) => Promise<NewsReply>;

/** The open questions for the end of one log. */
export class LogEnds {
  readonly #send: SendToLeader;
  #unsent: EndQuestion[] = [];
  #isRunning = false;
  /** The transient error of the last request, or null if that was answered. */
  #lastError: RingkeepError | null = null;

  constructor(send: SendToLeader) {
    this.#send = send;
  }

  /** Adds a question to the next request. */
  add(question: EndQuestion): void {
    this.#unsent.push(question);
    // The request in flight, or another question of the next one, may have a later deadline.
    question.timer = setTimeout(() => this.#expire(question), question.timeoutMs + TIMEOUT_GRACE_MS);
    if (this.#isRunning) return;
    this.#isRunning = true;
    void runDetached(() => this.#run());
  }

  async #run(): Promise<void> {
    for (await nextTurn(); this.#unsent.length > 0; await nextTurn()) {
      const open = this.#unsent.filter(({ isOpen }) => isOpen);
      const questions = firstRequestOf(open, ({ interest }) => boundsOf(interest).name);
      this.#unsent = open.slice(questions.length);
      if (questions.length === 0) continue;
      await requestAllowed(
        questions,
        (some) => this.#ask(some),
        (some, error) => this.#fail(some, error),
      );
    }
    this.#isRunning = false;
  }

  async #ask(questions: readonly EndQuestion[]): Promise<void> {
    const timeoutMs = maxOf(questions.map(({ deadline }) => deadline)) - performance.now();
    const { index, news } = await this.#send({ now: true, subscription: listOf(questions) }, timeoutMs);
    this.#lastError = null;
    const end = { index, oldestIndex: news.oldestIndex ?? 0 };
    for (const question of questions) question.resolve(end);
  }

  #fail(questions: readonly EndQuestion[], error: RingkeepError): void {
    for (const question of questions) question.fail(error);
    this.#lastError = isTransient(error) ? error : null;
  }

  #expire(question: EndQuestion): void {
    const text = `timeout after ${question.timeoutMs} ms without a response`;
    question.fail(this.#lastError ?? new RingkeepError('DEADLINE_EXCEEDED', text));
  }
}
