/** Runs the gateway's HTTP or HTTPS server, and enforces the limits on connections, headers and transfer times. */
import { once } from 'node:events';
import {
  createServer,
  type RequestListener,
  type Server,
  type ServerOptions,
  type ServerResponse,
} from 'node:http';
import { createServer as createSecureServer, type Server as SecureServer } from 'node:https';
import type { AddressInfo, Socket } from 'node:net';
import type { Duplex } from 'node:stream';
import {
  GATEWAY_HEADER_BYTES_MAX,
  GATEWAY_HEADERS_TIMEOUT_MS,
  GATEWAY_KEEP_ALIVE_MS,
  GATEWAY_PIPELINED_MAX,
  GATEWAY_TRANSFER_TIMEOUT_MS,
} from '../common/limits.ts';
import { TurnBudget } from '../common/time/turn-budget.ts';
import { type Address, formatAddress, listenError, sendBuffers } from '../wire/dial/index.ts';
import { Connections } from './connections.ts';
import { invalid, Problem, rawProblemResponse, writeProblem } from './http/index.ts';
import type { ServerTls } from './tls.ts';

const RELOAD_MS = 2_000;
/** The connections that may wait to be accepted. All streams of a stopped gateway reconnect within a second. */
const BACKLOG = 4_096;
/** Beginning this many requests takes up to about 100 ms. */
const REQUESTS_PER_TURN = 256;
/** The first byte of a TLS handshake. */
const TLS_HANDSHAKE = 0x16;
const LIMITS = {
  maxHeaderSize: GATEWAY_HEADER_BYTES_MAX,
  headersTimeout: GATEWAY_HEADERS_TIMEOUT_MS,
  requestTimeout: GATEWAY_TRANSFER_TIMEOUT_MS,
  connectionsCheckingInterval: 2_000,
  // The origin check refuses a request without Host, with a problem like any other.
  requireHostHeader: false,
};

/** A server that accepts connections. */
export interface Listener {
  /** The bound HOST:PORT. */
  readonly address: string;
  /** That address with its scheme. */
  readonly url: string;
  /** Returns the number of open connections. */
  connections(): number;
  /** Closes the server as `Connections.close` describes. */
  close(graceMs: number, endWaits?: () => void): Promise<void>;
}

function problemOfClientError({ code }: NodeJS.ErrnoException): Problem {
  if (code === 'HPE_HEADER_OVERFLOW')
    return new Problem(
      431,
      'MESSAGE_TOO_LARGE',
      `the URL and the headers may have at most ${GATEWAY_HEADER_BYTES_MAX} bytes`,
    );
  if (code === 'ERR_HTTP_REQUEST_TIMEOUT')
    return new Problem(408, 'DEADLINE_EXCEEDED', 'the request did not arrive in time');
  return invalid(`the request is not valid HTTP/1.1 (${code}); percent-encode keys in URLs`);
}

/** Sends a refusal and closes the connection. It reads on for a while, since a reset could discard the refusal. */
function refuse(socket: Duplex, problem: Problem): void {
  socket.end(rawProblemResponse(problem));
  socket.resume();
  setTimeout(() => socket.destroy(), 1_000).unref();
}

/** Returns the response that a connection is working on. Node.js has no public way to find it. */
function responseOf(socket: Duplex): ServerResponse | null {
  return (socket as { _httpMessage?: ServerResponse })._httpMessage ?? null;
}

/** Closes a silent connection, unless it is only waiting for the gateway. */
function onSilence(socket: Socket): void {
  if (socket.writableLength > 0 || responseOf(socket) === null) socket.destroy();
}

/** Refuses the requests that a connection sends too far ahead, because Node.js would run them all at once. */
function limitPipelining(onRequest: RequestListener): RequestListener {
  const waiting = new WeakMap<Socket, number>();
  const count = (socket: Socket, change: number) => waiting.set(socket, (waiting.get(socket) ?? 0) + change);
  return (request, response) => {
    if (response.socket !== null) return onRequest(request, response);
    const { socket } = request;
    count(socket, 1);
    response.once('socket', () => count(socket, -1));
    if (waiting.get(socket)! <= GATEWAY_PIPELINED_MAX) return onRequest(request, response);
    writeProblem(
      response,
      new Problem(503, 'OVERLOADED', `a connection may pipeline at most ${GATEWAY_PIPELINED_MAX} requests`),
    );
  };
}

/** Lets the open streams send their events while thousands of requests arrive at once, as they do after a restart. */
function spreadOverTurns(onRequest: RequestListener): RequestListener {
  const turns = new TurnBudget(REQUESTS_PER_TURN);
  return (request, response) => {
    const turn = turns.take(1);
    if (turn === null) return onRequest(request, response);
    // Nobody would read the response if the connection has closed in the meantime.
    void turn.then(() => request.socket.destroyed || onRequest(request, response));
  };
}

function onClientError(error: NodeJS.ErrnoException, socket: Duplex): void {
  // An earlier request on the connection may have taken effect, so its client must not read a refusal as its answer.
  const pending = responseOf(socket);
  if (socket.writableEnded) return;
  if (!socket.writable || pending?.headersSent || pending?.req.complete) socket.destroy();
  else refuse(socket, problemOfClientError(error));
}

/** Makes an HTTPS server explain itself to a client that speaks plain HTTP, which would get an empty reply. */
function explainPlainText(server: SecureServer): void {
  const acceptors = server.listeners('connection');
  server.removeAllListeners('connection').on('connection', (socket: Socket) => {
    const timer = setTimeout(() => socket.destroy(), GATEWAY_HEADERS_TIMEOUT_MS).unref();
    socket.on('error', () => socket.destroy());
    socket.once('readable', () => {
      clearTimeout(timer);
      const first: Buffer | null = socket.read();
      if (first === null) return void socket.destroy();
      if (first[0] !== TLS_HANDSHAKE)
        return refuse(
          socket,
          new Problem(400, 'TLS_FAILED', 'this gateway speaks TLS: its URL begins with https://'),
        );
      socket.unshift(first);
      for (const accept of acceptors) accept.call(server, socket);
    });
  });
}

function createHttpsServer(tls: ServerTls, options: ServerOptions, onRequest: RequestListener): Server {
  let current = tls.options();
  const server = createSecureServer(
    { ...options, ...current, handshakeTimeout: GATEWAY_HEADERS_TIMEOUT_MS },
    onRequest,
  );
  const reload = setInterval(() => {
    const latest = tls.options();
    if (latest !== current) server.setSecureContext(latest);
    current = latest;
  }, RELOAD_MS).unref();
  explainPlainText(server);
  server.prependListener('secureConnection', (socket) => sendBuffers.bound(socket));
  return server.on('close', () => clearInterval(reload));
}

/** Starts a server. Rejects with RingkeepError ADDRESS_IN_USE or INVALID_ARGUMENT. */
export async function listen(
  address: Address,
  tls: ServerTls | null,
  onRequest: RequestListener,
  connectionsMax: number,
  keepAliveMs = GATEWAY_KEEP_ALIVE_MS,
): Promise<Listener> {
  const connections = new Connections();
  const options = { ...LIMITS, keepAliveTimeout: keepAliveMs, ServerResponse: connections.Response };
  const limited = limitPipelining(spreadOverTurns(onRequest));
  const server = tls === null ? createServer(options, limited) : createHttpsServer(tls, options, limited);
  server.setTimeout(GATEWAY_TRANSFER_TIMEOUT_MS, onSilence);
  server.on('checkExpectation', (_request, response) =>
    writeProblem(response, new Problem(417, 'INVALID_ARGUMENT', 'the header Expect must be 100-continue')),
  );
  server.maxConnections = connectionsMax;
  connections.track(server.on('clientError', onClientError));
  await once(server.listen({ ...address, backlog: BACKLOG }), 'listening').catch(
    (error: NodeJS.ErrnoException) => {
      server.close();
      throw listenError(address, error.code, error);
    },
  );
  const bound = formatAddress({ ...address, port: (server.address() as AddressInfo).port });
  return {
    address: bound,
    url: `${tls === null ? 'http' : 'https'}://${bound}`,
    connections: () => connections.size,
    close: (graceMs, endWaits = () => {}) => connections.close(server, graceMs, endWaits),
  };
}
