/** Questions over HTTP, to the metrics of a process and the gateway of etcd. `fetch` cannot be told whom to trust, nor show a certificate. */
import { once } from 'node:events';
import { type IncomingMessage, request as requestPlainly } from 'node:http';
import { type Agent, request as requestSecurely } from 'node:https';
import { text } from 'node:stream/consumers';

/** What is asked. */
export interface HttpRequestOptions {
  /** Null: in plain text. */
  readonly agent: Agent | null;
  readonly timeoutMs: number;
  /** With one it is a POST. */
  readonly body?: string;
}

/** What is answered. */
export interface HttpResponse {
  readonly ok: boolean;
  /** By the clock of who answers, in whole seconds; ms since 1970. */
  readonly date: number;
  readonly text: string;
}

/** Asks HOST:PORT for a path. Rejects with the error of the system, also when the time is up. */
export async function sendHttpRequest(
  address: string,
  path: string,
  requestOptions: HttpRequestOptions,
): Promise<HttpResponse> {
  const { agent, timeoutMs, body } = requestOptions;
  const options = { method: body === undefined ? 'GET' : 'POST', signal: AbortSignal.timeout(timeoutMs) };
  const request =
    agent === null
      ? requestPlainly(`http://${address}${path}`, options)
      : requestSecurely(`https://${address}${path}`, { ...options, agent });
  // Once the answer has begun, its stream tells.
  request.on('error', () => {}).end(body);
  const [response] = (await once(request, 'response')) as [IncomingMessage];
  const date = Date.parse(response.headers.date ?? '');
  return { ok: response.statusCode === 200, date, text: await text(response) };
}
