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
import { runDetached } from '../engine/index.ts';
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

/** The answer for one log. Other watches get the same object, so an error must be copied before it is changed. */
export type EndAnswer = LogEnd | RingkeepError;

/** One watch's question for the ends of several logs. */
export class EndQuestion implements Member {
  readonly interest: Interest;
  readonly name: string;
  readonly index = 0;
  /** In ms on the process's monotonic clock. */
  readonly deadline: number;
  /** Resolves with the answers in the order of the logs. If one was decisive, later ones are missing. */
  readonly answered = Promise.withResolvers<readonly (EndAnswer | undefined)[]>();
  isOpen = true;
  readonly #places: Map<LogEnds, number>;
  readonly #answers: (EndAnswer | undefined)[];
  readonly #isDecisive: (answer: EndAnswer, at: number) => boolean;
  readonly #timer: NodeJS.Timeout;

  constructor(
    interest: Interest,
    logs: readonly LogEnds[],
    timeoutMs: number,
    isDecisive: (answer: EndAnswer, at: number) => boolean,
  ) {
    this.interest = interest;
    this.name = boundsOf(interest).name;
    this.deadline = performance.now() + timeoutMs;
    this.#places = new Map(logs.map((log, at) => [log, at]));
    this.#answers = logs.map(() => undefined);
    this.#isDecisive = isDecisive;
    // The request in flight, or another question of the next one, may have a later deadline.
    this.#timer = setTimeout(() => this.#expire(timeoutMs), timeoutMs + TIMEOUT_GRACE_MS);
    for (const log of logs) log.add(this);
  }

  answer(log: LogEnds, answer: EndAnswer): void {
    if (!this.isOpen) return;
    const at = this.#places.get(log)!;
    this.#places.delete(log);
    this.#answers[at] = answer;
    if (this.#places.size > 0 && !this.#isDecisive(answer, at)) return;
    this.isOpen = false;
    clearTimeout(this.#timer);
    this.answered.resolve(this.#answers);
  }

  /** Takes an error as the answer for all logs that have none. */
  fail(error: RingkeepError): void {
    for (const log of this.#places.keys()) this.answer(log, error);
  }

  #expire(timeoutMs: number): void {
    const late = new RingkeepError('DEADLINE_EXCEEDED', `timeout after ${timeoutMs} ms without a response`);
    for (const log of this.#places.keys()) this.answer(log, log.lastError ?? late);
  }
}

/** Sends a request to the leader of the log. */
export type SendToLeader = (
  watch: Required<Pick<WatchOperation, 'subscription'>> & Partial<WatchOperation>,
  timeoutMs?: number,
) => Promise<NewsReply>;

/** The open questions for the end of one log. */
export class LogEnds {
  /** The error of the last request if that was transient, and otherwise null. */
  lastError: RingkeepError | null = null;
  readonly #send: SendToLeader;
  #unsent: EndQuestion[] = [];
  #isRunning = false;

  constructor(send: SendToLeader) {
    this.#send = send;
  }

  /** Adds a question to the next request. */
  add(question: EndQuestion): void {
    this.#unsent.push(question);
    if (this.#isRunning) return;
    this.#isRunning = true;
    void runDetached(() => this.#run());
  }

  async #run(): Promise<void> {
    for (await nextTurn(); this.#unsent.length > 0; await nextTurn()) {
      const open = this.#unsent.filter(({ isOpen }) => isOpen);
      const questions = firstRequestOf(open);
      this.#unsent = open.slice(questions.length);
      if (questions.length === 0) continue;
      await requestAllowed(
        questions,
        (some) => this.#ask(some),
        (some, error) => this.#answer(some, error),
      );
    }
    this.#isRunning = false;
  }

  async #ask(questions: readonly EndQuestion[]): Promise<void> {
    const timeoutMs = maxOf(questions.map(({ deadline }) => deadline)) - performance.now();
    const { index, news } = await this.#send({ now: true, subscription: listOf(questions) }, timeoutMs);
    this.#answer(questions, { index, oldestIndex: news.oldestIndex ?? 0 });
  }

  #answer(questions: readonly EndQuestion[], answer: EndAnswer): void {
    this.lastError = answer instanceof RingkeepError && isTransient(answer) ? answer : null;
    for (const question of questions) question.answer(this, answer);
  }
}
