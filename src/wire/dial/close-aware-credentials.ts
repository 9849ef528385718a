/**
 * Prevents a closed gRPC channel from connecting. After a refused connection, grpc-js would otherwise dial
 * once more and keep that connection open forever.
 */
import { ChannelCredentials } from '@grpc/grpc-js';

type ConnectorOf = ChannelCredentials['_createSecureConnector'];

/** Wraps the credentials of one channel, so that connection attempts fail once the channel is closed. */
export class CloseAwareCredentials extends ChannelCredentials {
  readonly #inner: ChannelCredentials;

  constructor(inner: ChannelCredentials) {
    super();
    this.#inner = inner;
  }

  _isSecure(): boolean {
    return this.#inner._isSecure();
  }

  _equals(other: ChannelCredentials): boolean {
    return other === this;
  }

  _createSecureConnector(...args: Parameters<ConnectorOf>): ReturnType<ConnectorOf> {
    const inner = this.#inner._createSecureConnector(...args);
    let isClosed = false;
    const throwIfClosed = <T>(result: T): T => {
      if (isClosed) throw new Error('the channel is closed');
      return result;
    };
    return {
      waitForReady: () => inner.waitForReady().then(throwIfClosed),
      connect: (plain) => inner.connect(plain).then(throwIfClosed),
      getCallCredentials: () => inner.getCallCredentials(),
      destroy: () => {
        isClosed = true;
        inner.destroy();
      },
    };
  }
}
