/**
 * Keeps gRPC channels open between unary calls, so that polling does not pay for a TCP, TLS and HTTP/2 handshake
 * each time. The server still authenticates every call.
 * INVARIANT: a channel carries one call at a time, and is kept only if that call has succeeded.
 * INVARIANT: an idle channel does not keep the process alive.
 */
import type { RingkeepError } from '../../common/errors.ts';
import type { Method } from '../codecs/index.ts';
import { Channel } from './channel.ts';
import type { Route } from './route.ts';

/**
 * How long a connection for polling calls stays open after its last call, and how many idle ones are kept for
 * each address. A console page makes a few calls at once, every few seconds.
 */
const POLLING_IDLE_MS = 15_000;
export const POLLING_CHANNELS_MAX = 4;

interface IdleChannel {
  /** Identifies the route, apart from its credentials, which are the same for the whole pool. */
  readonly key: string;
  readonly channel: Channel;
  readonly timer: NodeJS.Timeout;
}

/** The idle channels of one caller. */
export class ChannelPool {
  /** In the order in which they became idle. */
  readonly #idle: IdleChannel[] = [];
  #isClosed = false;

  /**
   * Makes a call that is safe to repeat, and rejects like `Channel.call`. If an idle channel turns out to be
   * broken, the call is repeated on a new one.
   */
  async call<Request, Response>(
    route: Route,
    method: Method<Request, Response>,
    request: Request,
    timeoutMs: number,
  ): Promise<Response> {
    const key = JSON.stringify([route.address, route.expected, route.credentials !== null]);
    const deadline = Date.now() + timeoutMs;
    const callOn = async (channel: Channel): Promise<Response> => {
      try {
        const response = await channel.call(method, request, deadline);
        this.#keep(key, channel);
        return response;
      } catch (error) {
        channel.close();
        throw error;
      }
    };
    const callOnNew = () => callOn(new Channel(route, false));
    const idle = this.#idle.findLast((each) => each.key === key);
    if (idle === undefined) return callOnNew();
    return callOn(this.#take(idle)).catch((error: RingkeepError) => {
      if (error.code !== 'UNAVAILABLE') throw error;
      return callOnNew();
    });
  }

  /** Closes the idle channels, and each other one when its call ends. */
  close(): void {
    this.#isClosed = true;
    for (const idle of [...this.#idle]) this.#take(idle).close();
  }

  #keep(key: string, channel: Channel): void {
    if (this.#isClosed || this.#idle.filter((each) => each.key === key).length >= POLLING_CHANNELS_MAX)
      return channel.close();
    const timer = setTimeout(() => this.#take(idle).close(), POLLING_IDLE_MS).unref();
    const idle = { key, channel, timer };
    this.#idle.push(idle);
  }

  #take(idle: IdleChannel): Channel {
    clearTimeout(idle.timer);
    this.#idle.splice(this.#idle.indexOf(idle), 1);
    return idle.channel;
  }
}
