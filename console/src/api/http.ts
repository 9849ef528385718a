/** Sends requests to the gateway that served the page, and turns its problems into errors. */

/** A request that has failed. `status` is 0 if the gateway did not answer. */
export class ApiError extends Error {
  readonly status: number;
  readonly code: string;
  /** Whether a write took effect: `not_applied`, `unknown` or `applied`. */
  readonly outcome: string;

  constructor(problem: { status: number; code: string; detail: string; outcome: string }) {
    super(problem.detail);
    this.status = problem.status;
    this.code = problem.code;
    this.outcome = problem.outcome;
  }
}

export interface RequestOptions {
  readonly method?: string;
  /** Parameters that are undefined or empty are omitted. */
  readonly query?: Readonly<Record<string, string | number | boolean | undefined>>;
  readonly headers?: Readonly<Record<string, string>>;
  readonly body?: string | Uint8Array<ArrayBuffer>;
  /** A value to send as a JSON body. */
  readonly json?: unknown;
  readonly signal?: AbortSignal | undefined;
}

/** The `Date` header has whole seconds, so it cannot show a smaller difference between the clocks. */
const CLOCK_TOLERANCE_MS = 3_000;

let credential: { readonly token: string; onRefused(): void } | null = null;
let clockOffsetMs = 0;

/** Sets the bearer token of all further requests. `onRefused` is called if the cluster stops accepting it. */
export function setCredential(next: typeof credential): void {
  credential = next;
}

/** Returns the time by the gateway's clock, in ms since 1970, so that a wrong clock here changes no time to live. */
export function serverNow(): number {
  return Date.now() + clockOffsetMs;
}

/** Returns whether `error` is a problem with this code. */
export function hasCode(error: unknown, code: string): boolean {
  return error instanceof ApiError && error.code === code;
}

/** Returns the error for a gateway that cannot be reached, or for a stream that has broken off. */
export function noAnswer(): ApiError {
  const detail = 'the gateway does not answer; check that it is still running';
  return new ApiError({ status: 0, code: 'NO_ANSWER', detail, outcome: 'unknown' });
}

async function errorOf(response: Response): Promise<ApiError> {
  const { status, headers } = response;
  if (headers.get('content-type')?.startsWith('application/problem+json'))
    return new ApiError(await response.json());
  const detail = `a proxy in front of the gateway answered with the status ${status}`;
  return new ApiError({ status, code: 'NO_ANSWER', detail, outcome: 'unknown' });
}

/**
 * Sends a request to a path below `/v1`, and returns the response if it is a success.
 * @throws ApiError
 */
export async function request(path: string, options: RequestOptions = {}): Promise<Response> {
  const { method = 'GET', query = {}, json, signal = null } = options;
  const given = Object.entries(query).filter(([, value]) => value !== undefined && value !== '');
  const search = new URLSearchParams(given.map(([name, value]) => [name, `${value}`]));
  const used = credential;
  const headers = {
    ...(used && { authorization: `Bearer ${used.token}` }),
    ...(json !== undefined && { 'content-type': 'application/json' }),
    ...options.headers,
  };
  const body = json === undefined ? (options.body ?? null) : JSON.stringify(json);
  const url = `v1${path}${given.length > 0 ? `?${search}` : ''}`;
  const response = await fetch(url, { method, headers, body, signal, cache: 'no-store' }).catch(() => {
    throw noAnswer();
  });
  const offsetMs = Date.parse(response.headers.get('date') ?? '') - Date.now();
  clockOffsetMs = Math.abs(offsetMs) > CLOCK_TOLERANCE_MS ? offsetMs : 0;
  if (response.ok) return response;
  if (response.status === 401 && used === credential) used?.onRefused();
  throw await errorOf(response);
}

/** Like `request`, but returns the parsed body. Not for stored values, whose long numbers it would round. */
export async function requestJson<T>(path: string, options: RequestOptions = {}): Promise<T> {
  return (await request(path, options)).json();
}
