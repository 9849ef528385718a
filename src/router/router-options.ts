/** What a router may be told at its start, and what of it is checked before anything is made. */
import { randomBytes } from 'node:crypto';
import { hostname } from 'node:os';
import { RingkeepError } from '../common/errors.ts';
import * as limits from '../common/limits.ts';
import type { Log, LogLevel } from '../common/log.ts';
import { ACK_DEFAULTS, type AckLevel, type Topology } from '../common/topology.ts';
import { resolveCertificateFiles, type SecurityOptions } from '../wire/auth/index.ts';
import { checkOwnAddresses, parseAddress } from '../wire/dial/index.ts';
import type { EtcdCredentials } from '../wire/etcd/index.ts';
import type { Services } from '../wire/protocol/index.ts';
import type { BootstrapOptions, ControllerOptions } from './controller/index.ts';
import { type EtcdOptions, etcdAccess, parseLocation, type TopologyLocation } from './election/index.ts';
import type { ProxyLimits } from './proxy/index.ts';

/** How a router is started. Addresses are HOST:PORT; port 0 takes a free one. */
export interface RouterOptions {
  /** No two routers of a cluster have the same. Default: `router`; with a `topology` elsewhere, the host's name and the port. */
  readonly id?: string;
  /** Needed for the embedded store, and to move the topology there. */
  readonly dataDirectory?: string;
  /** `embedded` (the default), `etcd://HOST:PORT,…`, or `ringkeep://HOST:PORT` to follow the router with the embedded store. */
  readonly topology?: string;
  readonly etcd?: EtcdOptions;
  readonly zone?: string;
  /** Default: 127.0.0.1:7400. */
  readonly listen?: string;
  /** Address that nodes and other routers are told; default: the bound one. */
  readonly advertise?: string;
  /** Address that clients are told; default: `advertise`. */
  readonly advertiseClient?: string;
  /** Allows addresses that other machines can reach. */
  readonly insecure?: boolean;
  /** Absent: plain text, and everybody is let in. */
  readonly security?: SecurityOptions | undefined;
  /** A new cluster is formed once this many nodes are here; default: the replication factor. */
  readonly initialNodes?: number;
  /** Of a new cluster; an existing one keeps its own. */
  readonly partitions?: number;
  readonly replicationFactor?: number;
  /** At which level writes are acknowledged that name none, in a new cluster; default: ACK_QUORUM. */
  readonly ack?: AckLevel;
  /** Where metrics and health are served; absent: nowhere. */
  readonly httpListen?: string;
  /** Address under which this process reaches a node or a router, by its id. */
  readonly peers?: ReadonlyMap<string, string>;
  /** The highest protocol version to speak, for rolling upgrades; default: PROTOCOL_MAX. */
  readonly protocolMax?: number;
  readonly logLevel?: LogLevel;
  readonly log?: Log;
  /** Times of the controller, for tests and experiments. */
  readonly controller?: Partial<Omit<ControllerOptions, 'bootstrap'>>;
  readonly limits?: Partial<ProxyLimits>;
  /** The credit of each stream of requests; default: STREAM_IN_FLIGHT_MAX. Tests lower it so that a flood is certain to be refused. */
  readonly streamInFlightMax?: number;
  readonly hooks?: RouterTestHooks;
}

/** What a router inside a test is given in the place of its machine. */
export interface RouterTestHooks {
  readonly seed: number;
  /** Nothing is written to `dataDirectory`. */
  readonly inMemory: boolean;
  /** Puts a network in front of what it answers. */
  intercept(services: Services): Services;
  /** Told the whole topology, then each change. */
  onTopology(change: Topology): void;
}

/** The options that have defaults or a form, as a router goes by them. */
export interface RouterSettings {
  readonly id: string;
  readonly listen: string;
  readonly protocolMax: number;
  readonly bootstrap: BootstrapOptions;
  readonly location: TopologyLocation | undefined;
  readonly access: EtcdCredentials;
}

const LISTEN_DEFAULT = '127.0.0.1:7400';

function bootstrapOf(options: RouterOptions): BootstrapOptions {
  const replicationFactor = options.replicationFactor ?? limits.REPLICATION_FACTOR_DEFAULT;
  const initialNodes = options.initialNodes ?? replicationFactor;
  const partitions = options.partitions ?? limits.PARTITIONS_DEFAULT;
  const check = (name: string, value: number, max: number): void => {
    if (Number.isInteger(value) && value >= 1 && value <= max) return;
    throw new RingkeepError(
      'INVALID_ARGUMENT',
      `${name} must be a whole number from 1 to ${max}, not ${value}`,
    );
  };
  check('partitions', partitions, limits.PARTITIONS_MAX);
  check('replicationFactor', replicationFactor, limits.REPLICATION_FACTOR_MAX);
  check('initialNodes', initialNodes, Number.MAX_SAFE_INTEGER);
  if (replicationFactor > initialNodes) {
    const text = `${replicationFactor} voters per partition need ${replicationFactor} nodes, not ${initialNodes}`;
    throw new RingkeepError('INVALID_ARGUMENT', `${text}; set initialNodes or replicationFactor`);
  }
  const { ack = ACK_DEFAULTS.cluster } = options;
  return { initialNodes, partitions, replicationFactor, ack };
}

/** @throws RingkeepError INVALID_ARGUMENT, INSECURE_LISTEN */
export function settingsOf(options: RouterOptions): RouterSettings {
  const { listen = LISTEN_DEFAULT, protocolMax = limits.PROTOCOL_MAX } = options;
  const bootstrap = bootstrapOf(options);
  const location = options.topology === undefined ? undefined : parseLocation(options.topology);
  const isEmbedded = location === undefined || location.kind === 'embedded';
  if (isEmbedded && options.dataDirectory === undefined)
    throw new RingkeepError('INVALID_ARGUMENT', 'the embedded topology store needs a directory: set --data');
  for (const address of options.peers?.values() ?? []) parseAddress(address);
  checkOwnAddresses({ ...options, listen }, !isEmbedded);
  const port = parseAddress(listen, { listen: true }).port || randomBytes(3).toString('hex');
  const id = options.id ?? (isEmbedded ? 'router' : `${hostname().slice(0, 56)}-${port}`);
  const { security } = options;
  const routerTls = security && {
    files: resolveCertificateFiles(security, { role: 'router', name: id }),
    allowsPlain: security.allowPlain === true,
  };
  return { id, listen, protocolMax, bootstrap, location, access: etcdAccess(options.etcd ?? {}, routerTls) };
}
