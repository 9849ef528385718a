/**
 * Plans and sends the messages of consumers.test.ts. They are divided into *lanes* of ten, and every second lane is a message group.
 * worker.mjs leaves this evidence for the lane L:
 *
 *   messages:{L}   the positions of the lane's messages, in the order in which they took effect
 *   source:{L}     a counter that each message increments, so that its changes have the values 1 to 10
 *   changes:{L}    the values of those changes, in the order in which they took effect
 *   seen:receipt:L the end of a chain of a further message and change, whose handlers do not use `complete`
 */
import { setTimeout as delay } from 'node:timers/promises';
import { connect, type RingkeepClient } from '../../../src/client/index.ts';
import { RingkeepError } from '../../../src/common/errors.ts';
import type { Random } from '../../../src/common/random.ts';
import { numbers } from '../../support/consumers.ts';
import { eventually } from '../../support/wait.ts';

/** The number of a lane's messages that take effect. */
export const LANE_LENGTH = 10;
/** The indexes that exist from the start. */
export const FIRST_INDEXES = {
  email: { on: 'email', unique: true },
  place: { on: ['city', 'age'] },
  tags: { on: 'tags', each: true },
};
/** The settings that the test and its workers share. `claimMs` is also the group's `leaseMs`. */
export const SETTINGS = {
  queue: 'jobs',
  receipts: 'receipts',
  group: 'audit',
  collection: 'people',
  indexes: { ...FIRST_INDEXES, score: { on: 'score' } },
  claimMs: 2_000,
  attemptsMax: 8,
};
/** The mean pause between the sends of a lane. It makes the sends of a round last as long as its fault. */
const SEND_PAUSE_MS = 300;
/** The timeout of a first try. It is shorter than a failover, so that faults cause unknown outcomes. */
const FIRST_TRY_MS = 250;

/** How the handler of a poison message or change fails in each attempt. */
export type Poison = 'throws' | 'kills';

/** One message, and how it is sent. */
export interface Job {
  readonly value: {
    lane: number;
    position: number;
    poison?: Poison;
    poisonChange?: Poison;
    padding?: string;
  };
  readonly options: { readonly group?: string; readonly delayMs?: number };
  readonly way: 'send' | 'send twice' | 'transaction';
  readonly pauseMs: number;
}

/** Returns whether the messages of a lane form a group. */
export function isGrouped(lane: number): boolean {
  return lane % 2 === 0;
}

/** Returns the messages of a lane. With `poison`, it has a further message in its middle, and causes a further change. */
export function planLane(lane: number, poison: Poison | null, random: Random): Job[] {
  const values = numbers(LANE_LENGTH).map((position): Job['value'] => ({ lane, position }));
  if (poison !== null) {
    values[2]!.poisonChange = poison;
    values.splice(LANE_LENGTH / 2, 0, { lane, position: -1, poison });
  }
  return values.map((value) => {
    const share = random.next();
    // A large value is stored in a row of its own.
    if (random.next() < 0.1) value.padding = 'x'.repeat(1_500);
    return {
      value,
      options: {
        ...(isGrouped(lane) && { group: `lane ${lane}` }),
        ...(random.next() < 0.1 && { delayMs: 1 + random.integer(1_000) }),
      },
      way: share < 0.2 ? 'transaction' : share < 0.22 ? 'send twice' : 'send',
      pauseMs: random.integer(2 * SEND_PAUSE_MS),
    };
  });
}

/** Repeats a call until the cluster is available enough for it to succeed. */
export function untilSuccess(description: string, call: () => Promise<unknown>): Promise<true> {
  const attempt = (notYet: (reason: string) => null): Promise<true | null> =>
    call().then(
      () => true,
      (error: unknown) => {
        if (!(error instanceof RingkeepError) || error.code === 'UNIQUE_VIOLATION') throw error;
        return notYet(error.message);
      },
    );
  return eventually(description, attempt, 120_000);
}

/** Sends each message exactly once, by repeating its send after any error. */
export class Sender {
  readonly #impatient: RingkeepClient;
  readonly #patient: RingkeepClient;
  readonly #count: (event: string) => void;

  /** `count` receives the name of each notable event. */
  constructor(url: string, count: (event: string) => void) {
    this.#impatient = connect(url, { requestTimeoutMs: FIRST_TRY_MS });
    this.#patient = connect(url);
    this.#count = count;
  }

  /** Sends a lane's messages, each after the one before it is known to be stored. */
  async sendLane(jobs: readonly Job[]): Promise<void> {
    for (const job of jobs) {
      await delay(job.pauseMs);
      try {
        await this.#send(this.#impatient, job);
        if (job.way !== 'send twice') continue;
      } catch (error) {
        if (!(error instanceof RingkeepError)) throw error;
        this.#count(`send ${error.outcome}`);
      }
      await untilSuccess('a send', () => this.#send(this.#patient, job));
    }
  }

  async #send(db: RingkeepClient, { value, options, way }: Job): Promise<void> {
    const idempotencyKey = `${value.lane} ${value.position}`;
    if (way === 'transaction') {
      await db.transaction((tx) => tx.queue(SETTINGS.queue).send(value, options), { idempotencyKey });
      return;
    }
    const { repeated } = await db.queue(SETTINGS.queue).send(value, { ...options, idempotencyKey });
    if (repeated) this.#count('send repeated');
  }

  close(): void {
    this.#impatient.destroy();
    this.#patient.destroy();
  }
}
