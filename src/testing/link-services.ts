/** Runs the services of links between test clusters, and owns their connections. */
import { setTimeout as delay } from 'node:timers/promises';
import { connect } from '../client/index.ts';
import { RingkeepError } from '../common/errors.ts';
import { describeError, Member } from '../link/index.ts';
import { LocalCluster, WAIT_TIMEOUT_MS } from './cluster.ts';
import { throwInvalid } from './options.ts';
import { Relay } from './relay.ts';

const POLL_MS = 10;

/** Returns a cluster that `startCluster` has started. @throws RingkeepError INVALID_ARGUMENT for anything else */
export function checkCluster(cluster: unknown): LocalCluster {
  return cluster instanceof LocalCluster
    ? cluster
    : throwInvalid('a link takes clusters from `await startCluster()`');
}

/** The services between some clusters. */
export class LinkServices {
  readonly #stopping = new AbortController();
  readonly signal: AbortSignal = this.#stopping.signal;
  readonly #members: Member[] = [];
  readonly #relays: Relay[] = [];
  readonly #running: Promise<void>[] = [];
  #closing: Promise<void> | undefined;
  #failure: unknown;
  /** True once a call has reported that failure, so that `close` need not. */
  #hasThrown = false;

  /** Returns a connection to a cluster that no fault of the link affects. */
  direct({ url }: LocalCluster, name = url): Member {
    return this.#connect(name, url);
  }

  /** Returns a connection to a cluster through a new relay. */
  async relayed(
    { url }: LocalCluster,
    name = url,
  ): Promise<{ readonly member: Member; readonly relay: Relay }> {
    const relay = await Relay.start(url);
    this.#relays.push(relay);
    return { member: this.#connect(name, relay.url), relay };
  }

  #connect(name: string, url: string): Member {
    const member = new Member(name, () => connect(url, { discover: false }));
    this.#members.push(member);
    return member;
  }

  /** Watches a service that ends when `signal` aborts. */
  add(service: Promise<void>): void {
    this.#running.push(
      service.catch((error: unknown) => {
        this.#failure ??= error;
      }),
    );
  }

  /** Throws if the services are closed or have failed. */
  assertUsable(): void {
    if (this.signal.aborted) throw new RingkeepError('CLOSED', 'the link is closed');
    this.#hasThrown = this.#failure !== undefined;
    if (this.#hasThrown) throw this.#failure;
  }

  /** Polls `pending` until it resolves with null. Any other result says what is still awaited. */
  async waitUntil(pending: () => Promise<string | null>): Promise<void> {
    for (const deadline = performance.now() + WAIT_TIMEOUT_MS; ; await delay(POLL_MS)) {
      this.assertUsable();
      const reason = await pending().catch(describeError);
      if (reason === null) return;
      if (performance.now() > deadline)
        throw new RingkeepError('NOT_READY', `timeout after ${WAIT_TIMEOUT_MS} ms: waiting for ${reason}`);
    }
  }

  close(): Promise<void> {
    this.#closing ??= this.#close();
    return this.#closing;
  }

  async #close(): Promise<void> {
    this.#stopping.abort();
    for (const { client } of this.#members) client.destroy();
    await Promise.all([...this.#relays.map((relay) => relay.close()), ...this.#running]);
    if (this.#failure !== undefined && !this.#hasThrown) throw this.#failure;
  }
}
