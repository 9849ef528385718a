/**
 * Starts and stops a gateway.
 * INVARIANT: the gateway has no rights of its own. It reads no credentials from its URL or its environment.
 * INVARIANT: a gateway that anybody could use without credentials listens only on loopback, unless `insecure` is set.
 */
import type { RequestListener } from 'node:http';
import { RingkeepError } from '../common/errors.ts';
import { GATEWAY_CLIENTS_MAX, GATEWAY_STREAMS_MAX } from '../common/limits.ts';
import {
  type Address,
  formatAddress,
  isLoopback,
  parseAddress,
  parseClusterUrl,
  parseUrlAccess,
} from '../wire/dial/index.ts';
import { createApp } from './app.ts';
import { ClientPool } from './clients/index.ts';
import { BodyBudget, ReceiveSlots, StreamSlots } from './http/index.ts';
import { listen } from './listener.ts';
import { type GatewayOptions, normalizeHost, normalizeOrigin } from './options.ts';
import { loadClusterTls, loadServerTls } from './tls.ts';
import { createUpRelay } from './up-relay.ts';

/** A gateway that accepts requests. */
export interface RunningGateway {
  readonly id: string;
  /** The bound HOST:PORT. */
  readonly address: string;
  /** The URL of the console. The API is below `/v1`. */
  readonly url: string;
  /** Resolves with the error if a lazy gateway cannot load its libraries. */
  readonly failed: Promise<Error>;
  /** Ends all streams and waits for messages, and gives other requests `graceMs` to finish. */
  stop(graceMs: number): Promise<void>;
}

function parseListen({ listen, insecure }: GatewayOptions, isClusterSecure: boolean): Address {
  const address = parseAddress(listen, { listen: true });
  if (isClusterSecure || insecure || isLoopback(address.host)) return address;
  throw new RingkeepError(
    'INSECURE_LISTEN',
    `${listen} can be reached from other machines, and the cluster is open to anybody who reaches the gateway; ` +
      'use a secure cluster, listen on 127.0.0.1, or pass --insecure if the network is trusted',
  );
}

/** Starts a gateway. It needs no running cluster. Rejects with RingkeepError if an option cannot be used. */
export async function startGateway(options: GatewayOptions): Promise<RunningGateway> {
  const { id, log, tracer, mode = 'routed', zone = '', allowHost = [], allowOrigin = [] } = options;
  const { isSecure, ...login } = parseUrlAccess(options.url);
  if (Object.keys(login).length > 0)
    log.warn('credentials_ignored', {
      reason: "the gateway uses only its callers' credentials, not those in its URL",
    });
  const endpoints = parseClusterUrl(options.url).map(formatAddress);
  const address = parseListen(options, isSecure);
  const tls = loadServerTls(options, isSecure);
  const origins = {
    hosts: [address.host, ...allowHost].map(normalizeHost),
    origins: allowOrigin.map(normalizeOrigin),
    isCertified: tls?.isCertified ?? null,
  };
  const access = { endpoints, mode, zone, context: isSecure ? loadClusterTls(options) : null };
  const pool = new ClientPool(access, options.clientsMax ?? GATEWAY_CLIENTS_MAX);
  const streams = new StreamSlots(options.streamsMax ?? GATEWAY_STREAMS_MAX);
  const receives = new ReceiveSlots();
  const up = options.up === undefined ? null : createUpRelay(options.up);
  const load = () =>
    createApp({ pool, streams, receives, bodies: new BodyBudget(), up, log, tracer }, origins);
  let fail: (error: Error) => void;
  const failed = new Promise<Error>((resolve) => {
    fail = resolve;
  });
  try {
    let app = options.lazy ? null : await load();
    let loading: Promise<RequestListener> | undefined;
    const listener = await listen(address, tls, (request, response) => {
      if (app !== null) return app(request, response);
      loading ??= load();
      loading.then((loaded) => {
        app = loaded;
        loaded(request, response);
      }, fail);
    });
    const url = `${tls === null ? 'http' : 'https'}://${listener.address}`;
    log.info('gateway_started', { url, routers: endpoints });
    const stop = async (graceMs: number): Promise<void> => {
      const closed = listener.close(graceMs);
      streams.abortAll();
      receives.close();
      await closed;
      pool.close();
    };
    return { id, address: listener.address, url, failed, stop };
  } catch (error) {
    pool.close();
    throw error;
  }
}
