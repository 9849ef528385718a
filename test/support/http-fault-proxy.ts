/** An HTTP proxy on loopback that injects faults into chosen requests. It keeps all headers, so signatures hold. */
import { once } from 'node:events';
import { createServer, type IncomingMessage, request, type ServerResponse } from 'node:http';
import { createServer as createTlsServer } from 'node:https';
import type { AddressInfo } from 'node:net';
import { buffer } from 'node:stream/consumers';
import { setTimeout as delay } from 'node:timers/promises';

export type HttpFault =
  /** Answers in place of the server. */
  | {
      readonly kind: 'reply';
      readonly status: number;
      readonly body: string;
      readonly headers?: Record<string, string>;
    }
  /** Never answers, cuts the connection at once, or flips a bit in the request's body. */
  | { readonly kind: 'stall' | 'cut-request' | 'damage-request' }
  /** Lets the server execute the request. Then cuts before the response, or cuts or stalls halfway through its body. */
  | { readonly kind: 'lose-response' | 'cut-body' | 'stall-body' }
  /** Sends the response's body in ten pieces, with a pause before each. */
  | { readonly kind: 'slow-body'; readonly pauseMs: number };

export interface HttpFaultProxy {
  readonly endpoint: string;
  /** The requests so far, such as `GET /bucket/key?x-id=GetObject`. */
  readonly requests: readonly string[];
  /** Chooses the fault of each request, given its line in `requests`. Null passes the request on. */
  choose: (line: string) => HttpFault | null;
  /** Applies each of `faults` to one of the next requests that match `pattern`. */
  inject(faults: readonly HttpFault[], pattern?: RegExp): void;
  close(): Promise<void>;
}

/** Returns the fault of an S3 error response. */
export function s3Error(status: number, code: string, message = 'injected'): HttpFault {
  return { kind: 'reply', status, body: `<Error><Code>${code}</Code><Message>${message}</Message></Error>` };
}

async function relay(
  upstream: string,
  incoming: IncomingMessage,
  outgoing: ServerResponse,
  fault: HttpFault | null,
): Promise<unknown> {
  if (fault?.kind === 'cut-request') return outgoing.destroy();
  const sent = await buffer(incoming);
  if (fault?.kind === 'stall') return;
  if (fault?.kind === 'reply') return outgoing.writeHead(fault.status, fault.headers).end(fault.body);
  if (fault?.kind === 'damage-request') sent[sent.length >> 1]! ^= 1;
  const { method, url: path, headers } = incoming;
  const forwarded = request(upstream, { method, path, headers, agent: false }).end(sent);
  // The server may close the connection after an early response, while the body is still being sent.
  forwarded.on('error', () => {});
  const [response] = (await once(forwarded, 'response')) as [IncomingMessage];
  const body = await buffer(response);
  if (fault?.kind === 'lose-response') return outgoing.destroy();
  const { connection: _, ...responseHeaders } = response.headers;
  outgoing.writeHead(response.statusCode!, responseHeaders);
  const half = body.subarray(0, body.length >> 1);
  if (fault?.kind === 'cut-body') return outgoing.write(half, () => outgoing.destroy());
  if (fault?.kind === 'stall-body') return outgoing.write(half);
  if (fault?.kind !== 'slow-body') return outgoing.end(body);
  const pieceBytes = Math.ceil(body.length / 10);
  for (let at = 0; at < body.length; at += pieceBytes) {
    await delay(fault.pauseMs);
    outgoing.write(body.subarray(at, at + pieceBytes));
  }
  return outgoing.end();
}

/** Starts a proxy for the server at the URL `upstream`. With `tls`, the proxy serves HTTPS. */
export async function startHttpFaultProxy(
  upstream: string,
  tls?: { readonly cert: string; readonly key: string },
): Promise<HttpFaultProxy> {
  const requests: string[] = [];
  const serve = (incoming: IncomingMessage, outgoing: ServerResponse): void => {
    const line = `${incoming.method} ${incoming.url}`;
    requests.push(line);
    relay(upstream, incoming, outgoing, proxy.choose(line)).catch(() => outgoing.destroy());
  };
  const server = tls ? createTlsServer({ cert: tls.cert, key: tls.key }, serve) : createServer(serve);
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const proxy: HttpFaultProxy = {
    endpoint: `${tls ? 'https' : 'http'}://127.0.0.1:${(server.address() as AddressInfo).port}`,
    requests,
    choose: () => null,
    inject(faults, pattern = /./) {
      const left = [...faults];
      proxy.choose = (line) => (pattern.test(line) ? (left.shift() ?? null) : null);
    },
    async close() {
      const closed = once(server.close(), 'close');
      server.closeAllConnections();
      await closed;
    },
  };
  return proxy;
}
