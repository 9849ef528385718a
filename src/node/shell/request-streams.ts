/** The streams on which clients and routers send requests to a node. They get numbers; the core knows nothing else of them. */
import { NO_BYTES } from '../../common/bytes.ts';
import type { KeyValueHandler, Reply, ReplyStream } from '../../wire/protocol/index.ts';
import type { CoreRunner } from './core-runner.ts';

export class RequestStreams {
  /** How many replies were given, by result or error code. */
  readonly replies = new Map<string, number>();
  readonly #connections = new Map<number, ReplyStream>();
  #nextConnection = 1;
  readonly #runner: CoreRunner;

  constructor(runner: CoreRunner) {
    this.#runner = runner;
  }

  readonly service: KeyValueHandler = {
    onStream: (peer, connection) => {
      const number = this.#nextConnection++;
      const clientId = peer.hello.role === 'router' ? NO_BYTES : peer.hello.clientId;
      this.#connections.set(number, connection);
      const runner = this.#runner;
      return {
        onRequests: (requests) =>
          runner.run((core) => {
            for (const request of requests) core.request(number, request, clientId);
          }),
        onCancels: (ids) =>
          runner.run((core) => {
            for (const id of ids) core.cancel(number, id);
          }),
        onCredits: () => {},
        onEnd: () => {
          this.#connections.delete(number);
          runner.run((core) => core.connectionClosed(number));
        },
      };
    },
  };

  reply(connection: number, replies: Reply[]): void {
    for (const { failure, result } of replies) {
      const name = failure?.code ?? result;
      this.replies.set(name, (this.replies.get(name) ?? 0) + 1);
    }
    this.#connections.get(connection)?.reply(replies);
  }

  get count(): number {
    return this.#connections.size;
  }
}
