/** Orders, and consumer groups that record each delivery of one, for the tests of a change of roles. */
import { expect, onTestFinished } from 'vitest';
import type { ConsumeOptions, Consumer, GroupChange, RingkeepClient } from '../../src/client/index.ts';
import { soon } from './wait.ts';

/** The load pauses at this lag, so that the groups keep up on a slow machine too. */
const LAG_MAX = 10;

/** Writes orders with distinct keys, and checks that each group has handled each of them once. */
export class OrderLedger {
  /** The keys of the acknowledged orders. */
  readonly orders: string[] = [];
  /** The group of each call of `onGap`. */
  readonly gaps: string[] = [];
  readonly #handled = new Map<string, string[]>();
  readonly #prefix: string;
  #next = 0;

  constructor(prefix = 'order:') {
    this.#prefix = prefix;
  }

  /** Writes so many orders at once. Those that a read-only cluster refuses do not count. */
  async write(db: RingkeepClient, count: number): Promise<void> {
    const put = async (): Promise<void> => {
      const key = this.#prefix + this.#next++;
      await db.put(key, 1).then(
        () => this.orders.push(key),
        (error: unknown) => expect(error).toMatchObject({ code: 'READ_ONLY', outcome: 'not_applied' }),
      );
    };
    await Promise.all(Array.from({ length: count }, put));
  }

  /** Keeps writing to each of the clusters, until the returned function is called. */
  load(...clusters: RingkeepClient[]): () => Promise<void> {
    let isStopped = false;
    const writing = (async () => {
      while (!isStopped) {
        const isClose = [...this.#handled.values()].every(
          ({ length }) => this.orders.length - length < LAG_MAX,
        );
        if (isClose) for (const db of clusters) await this.write(db, 2);
        await new Promise((resolve) => setTimeout(resolve, 25));
      }
    })();
    const stop = (): Promise<void> => {
      isStopped = true;
      return writing;
    };
    onTestFinished(stop);
    return stop;
  }

  /** Starts a consumer that records the orders for which `act` has resolved. Its lease outlasts the test. */
  consume(
    db: RingkeepClient,
    group: string,
    act: (change: GroupChange) => unknown = () => {},
    { prefix = this.#prefix, ...options }: Partial<ConsumeOptions> & { prefix?: string } = {},
  ): Consumer {
    const handled = this.handledBy(group);
    const handle = async (change: GroupChange): Promise<void> => {
      await act(change);
      handled.push(this.#prefix + change.key.slice(prefix.length));
    };
    const onGap = (): void => void this.gaps.push(group);
    const consumer = db.consume(prefix, handle, { group, leaseMs: 300_000, onGap, onError() {}, ...options });
    onTestFinished(() => consumer.close({ graceMs: 0 }));
    return consumer;
  }

  /** Runs a group until it has stored the offsets after all orders, and closes it. */
  async catchUp(db: RingkeepClient, group: string): Promise<void> {
    const consumer = this.consume(db, group);
    await consumer.ready();
    await this.expectOnce(group);
    await consumer.close();
  }

  handledBy(group: string): string[] {
    if (!this.#handled.has(group)) this.#handled.set(group, []);
    return this.#handled.get(group)!;
  }

  /** Waits until the groups have handled each order exactly once, without a gap. */
  async expectOnce(...groups: string[]): Promise<void> {
    for (const group of groups) {
      await soon(() => expect(this.handledBy(group).length).toBeGreaterThanOrEqual(this.orders.length));
      expect(this.handledBy(group).toSorted()).toEqual(this.orders.toSorted());
      expect(this.gaps).not.toContain(group);
    }
  }
}
