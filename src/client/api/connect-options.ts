/** The options of `connect`, checked and with their defaults. Unknown names are refused, so that a misspelt one is no silent default. */

import type { HistoryEvent } from '../../common/history.ts';
import {
  CLIENT_OPERATION_BYTES_MAX,
  CLIENT_OPERATIONS_MAX,
  CLIENT_WAITING_BYTES_MAX,
  CONNECT_TIMEOUT_MS,
  REQUEST_TIMEOUT_MS,
  REQUEST_TIMEOUT_MS_MAX,
} from '../../common/limits.ts';
import { type Credentials, formatAddress, parseClusterUrl } from '../../wire/dial/index.ts';
import {
  type Ack,
  type CodecName,
  checkAck,
  checkNumber,
  checkOptionNames,
  invalid,
  isCodecName,
} from '../calls/index.ts';
import { type ClientLogger, RETRY_DEFAULTS, type RetryOptions } from '../engine/index.ts';
import { type AccessOptions, credentialsOf } from './credentials.ts';

/** Options of `connect`. */
export interface ConnectOptions extends AccessOptions {
  /** HOST:PORT of routers, or with mode `direct` of routers or nodes; at least one. */
  readonly endpoints: readonly string[];
  /** `routed` (default): through a router. `direct`: one hop to each partition's leader. */
  readonly mode?: 'routed' | 'direct';
  /** The zone that this process runs in, as `--zone` of routers and nodes names it. Routers there are preferred; with mode `direct`, replicas there. */
  readonly zone?: string;
  /** Whether to use the routers that the cluster tells of, beside the endpoints; default true. */
  readonly discover?: boolean;
  /** Time of an operation with all its retries, in ms; default 10,000. A wait for its turn does not count while those before it are answered. */
  readonly requestTimeoutMs?: number;
  /** Time to open one connection, in ms. */
  readonly connectTimeoutMs?: number;
  /** Codec of the default keyspace; default `msgpack`. */
  readonly codec?: CodecName;
  /** Acknowledgement of writes that do not say; default: what the cluster has for their keyspace, `quorum` unless it was set. */
  readonly ack?: Ack;
  /** Numbers of the retry loop. */
  readonly retry?: Partial<RetryOptions>;
  /**
   * Bytes of the calls that wait for their turn in a burst: keys, values and 1 KiB for each; default 256 MiB. What is beyond is refused with
   * OVERLOADED. Not with `operationsMax` or `operationBytesMax`.
   */
  readonly waitingBytesMax?: number;
  /** Operations that may be open at once. With this or `operationBytesMax` (then 32,768) nothing waits: what is beyond is refused with OVERLOADED. */
  readonly operationsMax?: number;
  /** Their keys and values in bytes; 64 MiB where only `operationsMax` is set. */
  readonly operationBytesMax?: number;
  /** Receives connection events; a pino logger fits. */
  readonly logger?: ClientLogger;
  /** Receives every operation with its answer, for tests. */
  readonly recorder?: (event: HistoryEvent) => void;
}

/** Connection options with every default filled in. */
export interface ResolvedOptions
  extends Required<Omit<ConnectOptions, 'ack' | 'logger' | 'recorder' | keyof AccessOptions>> {
  /** Null: plain text. */
  readonly credentials: Credentials | null;
  /** Null: the cluster's default. */
  readonly ack: Ack | null;
  readonly retry: RetryOptions;
  /** 0: nothing waits. */
  readonly waitingBytesMax: number;
  readonly logger: ClientLogger | undefined;
  readonly recorder: ((event: HistoryEvent) => void) | undefined;
}

const CONNECT_NAMES: ReadonlySet<string> = new Set([
  'endpoints',
  'mode',
  'zone',
  'discover',
  'requestTimeoutMs',
  'connectTimeoutMs',
  'codec',
  'ack',
  'retry',
  'waitingBytesMax',
  'operationsMax',
  'operationBytesMax',
  'logger',
  'recorder',
  'token',
  'username',
  'password',
  'tls',
]);

const RETRY_NAMES: ReadonlySet<string> = new Set(Object.keys(RETRY_DEFAULTS));

/** Returns the codec, or the fallback if none is given. */
export function checkCodec(codec: CodecName | undefined, fallback: CodecName): CodecName {
  if (codec === undefined) return fallback;
  if (!isCodecName(codec)) throw invalid('codec must be msgpack, json, string or bytes');
  return codec;
}

function resolveRetry(retry: Partial<RetryOptions> | undefined): RetryOptions {
  if (retry === undefined) return RETRY_DEFAULTS;
  checkOptionNames('retry', retry, RETRY_NAMES);
  const checkField = (name: keyof RetryOptions, min: number, max: number): number =>
    checkNumber(`retry.${name}`, retry[name], RETRY_DEFAULTS[name], min, max);
  return {
    backoffMs: checkField('backoffMs', 1, 60_000),
    backoffMsMax: checkField('backoffMsMax', 1, 60_000),
    budgetBurst: checkField('budgetBurst', 1, 1e6),
    budgetPerSecond: checkField('budgetPerSecond', 1, 1e6),
    budgetRatio: checkField('budgetRatio', 0, 1),
    attemptMsMin: checkField('attemptMsMin', 1, REQUEST_TIMEOUT_MS_MAX),
  };
}

function resolveWaitingBytesMax({
  waitingBytesMax,
  operationsMax,
  operationBytesMax,
}: Partial<ConnectOptions>): number {
  if (operationsMax === undefined && operationBytesMax === undefined)
    return checkNumber('waitingBytesMax', waitingBytesMax, CLIENT_WAITING_BYTES_MAX, 1, 2 ** 40);
  if (waitingBytesMax === undefined) return 0;
  throw invalid(
    'waitingBytesMax cannot be combined with operationsMax or operationBytesMax, which disable queueing',
  );
}

function resolveEndpoints(endpoints: unknown): string[] {
  const isNonEmptyArray = Array.isArray(endpoints) && endpoints.length > 0;
  if (!isNonEmptyArray || !endpoints.every((address) => typeof address === 'string')) {
    throw invalid('endpoints must be an array of at least one HOST:PORT');
  }
  if (endpoints.some((address) => address.startsWith('ringkeeps:')))
    throw invalid('endpoints must be HOST:PORT, without a scheme; for TLS, set `tls: true`');
  return parseClusterUrl(endpoints.join(',')).map(formatAddress);
}

/**
 * Checks the arguments of `connect` and fills in the defaults.
 * @throws RingkeepError INVALID_ARGUMENT with the name of what is wrong
 */
export function resolveOptions(
  target: string | ConnectOptions,
  overrides: Partial<ConnectOptions> = {},
): ResolvedOptions {
  const isUrl = typeof target === 'string';
  if (!isUrl && (target === null || typeof target !== 'object'))
    throw invalid('connect takes a URL or an object with endpoints');
  checkOptionNames('connect', overrides, CONNECT_NAMES);
  if (!isUrl) checkOptionNames('connect', target, CONNECT_NAMES);
  const merged: Partial<ConnectOptions> = isUrl ? overrides : { ...target, ...overrides };
  if (isUrl && merged.endpoints !== undefined)
    throw invalid('the endpoints option cannot be combined with a URL');
  const { mode = 'routed', zone = '', discover = true } = merged;
  if (mode !== 'routed' && mode !== 'direct') throw invalid('mode must be routed or direct');
  if (typeof zone !== 'string') throw invalid('zone must be a string');
  if (typeof discover !== 'boolean') throw invalid('discover must be true or false');
  if (merged.recorder !== undefined && typeof merged.recorder !== 'function') {
    throw invalid('recorder must be a function');
  }
  const checkLimit = (
    name: keyof ConnectOptions & `${string}${'Ms' | 'Max'}`,
    fallback: number,
    max: number,
  ) => checkNumber(name, merged[name], fallback, 1, max);
  return {
    endpoints: isUrl ? parseClusterUrl(target).map(formatAddress) : resolveEndpoints(merged.endpoints),
    credentials: credentialsOf(isUrl ? target : undefined, merged),
    mode,
    zone,
    discover,
    requestTimeoutMs: checkLimit('requestTimeoutMs', REQUEST_TIMEOUT_MS, REQUEST_TIMEOUT_MS_MAX),
    connectTimeoutMs: checkLimit('connectTimeoutMs', CONNECT_TIMEOUT_MS, 60_000),
    codec: checkCodec(merged.codec, 'msgpack'),
    ack: checkAck(merged.ack, null),
    retry: resolveRetry(merged.retry),
    waitingBytesMax: resolveWaitingBytesMax(merged),
    operationsMax: checkLimit('operationsMax', CLIENT_OPERATIONS_MAX, 1e7),
    operationBytesMax: checkLimit('operationBytesMax', CLIENT_OPERATION_BYTES_MAX, 2 ** 40),
    logger: merged.logger,
    recorder: merged.recorder,
  };
}
