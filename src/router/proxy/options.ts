/** What the data path of a router is made with, and what it tells of itself. */
import type { Clock } from '../../common/clock.ts';
import {
  ROUTER_NODE_REQUESTS_MAX,
  ROUTER_REQUEST_BYTES_MAX,
  ROUTER_REQUESTS_MAX,
} from '../../common/limits.ts';
import type { Log } from '../../common/log.ts';
import type { NodeRecord } from '../../common/topology.ts';
import type { Connector } from '../../wire/protocol/index.ts';

/** Requests and bytes that a router holds; the defaults are those of limits.ts. */
export interface ProxyLimits {
  readonly requestsMax: number;
  readonly requestBytesMax: number;
  /** For one node; and for all partitions without a leader together. */
  readonly nodeRequestsMax: number;
}

/** The defaults. */
export const PROXY_LIMITS: ProxyLimits = {
  requestsMax: ROUTER_REQUESTS_MAX,
  requestBytesMax: ROUTER_REQUEST_BYTES_MAX,
  nodeRequestsMax: ROUTER_NODE_REQUESTS_MAX,
};

/** What a proxy is made with. */
export interface ProxyOptions {
  /** Of this router, as the topology lists it. */
  readonly id?: string;
  /** Reads that several nodes may answer go to those of this zone; absent or empty: to any. */
  readonly zone?: string | undefined;
  readonly connector: Pick<Connector, 'openStream'>;
  /** HOST:PORT under which this process reaches a node. */
  readonly addressOf: (node: NodeRecord) => string;
  /** Why partitions have no leader, by partition; asked only when requests have to be refused for it. */
  readonly unavailable: () => ReadonlyMap<number, string>;
  /** What the cluster waits for before it is formed. */
  readonly waitingFor: () => string;
  readonly log: Log;
  readonly limits?: Partial<ProxyLimits>;
  /** Default: the process's. */
  readonly clock?: Clock;
  /** The highest protocol version to speak with nodes; default: PROTOCOL_MAX. */
  readonly protocolMax?: number;
}

/** The options with their defaults. */
export type ProxySettings = ProxyOptions & { readonly limits: ProxyLimits; readonly clock: Clock };

/** Figures for metrics. */
export interface ProxyStats {
  readonly sessions: number;
  readonly requests: number;
  readonly requestBytes: number;
  readonly held: number;
  readonly nodes: readonly { node: string; connected: boolean; queued: number; sent: number }[];
}
