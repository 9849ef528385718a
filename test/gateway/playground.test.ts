/** How a gateway relays the playground's operations. test/e2e/up-gateway.test.ts runs them against a real `up`. */
import { expect, it } from 'vitest';
import { PLAYGROUND_RATE, PLAYGROUND_REQUESTS_MAX } from '../../src/common/limits.ts';
import type { PlaygroundRequest } from '../../src/gateway/index.ts';
import { PLAYGROUND_TOKEN_LENGTH_MAX } from '../../src/gateway/routes/playground.ts';
import { openGateway } from '../support/gateway.ts';
import { freePort } from '../support/processes.ts';
import { soon } from '../support/wait.ts';

/** The gateway connects only on first use, and no test here uses the cluster. */
const URL = `ringkeep://127.0.0.1:${await freePort()}`;

async function openWithUp(answer: (request: PlaygroundRequest) => object | null) {
  const requests: PlaygroundRequest[] = [];
  let listener: (message: unknown) => void;
  const up = {
    onMessage(given: typeof listener) {
      listener = given;
    },
    send(message: object) {
      const request = message as PlaygroundRequest;
      const reply = answer(request);
      requests.push(request);
      if (reply !== null) listener({ id: request.id, ...reply });
    },
  };
  const { http } = await openGateway(URL, { up });
  return { http, requests, reply: (message: object) => listener(message) };
}

it('answers 404 with an explanation if `up` has not started it', async () => {
  const { http } = await openGateway(URL);
  expect((await http.send('GET', '/v1/info')).json.playground).toBe(false);
  const { status, json } = await http.send('POST', '/v1/playground/kill', { json: { node: 'n1' } });
  expect([status, json.detail]).toEqual([404, expect.stringContaining('ringkeep up')]);
});

it("relays an action with its defaults and the caller's token, which it shortens", async () => {
  const { http, requests } = await openWithUp(() => ({ result: { load: null, nodes: [] } }));
  expect((await http.send('GET', '/v1/info')).json.playground).toBe(true);
  const headers = { 'ringkeep-up-token': 'x'.repeat(10_000) };
  expect((await http.send('POST', '/v1/playground/load', { headers })).json).toEqual({
    load: null,
    nodes: [],
  });
  const token = 'x'.repeat(PLAYGROUND_TOKEN_LENGTH_MAX);
  expect(requests).toEqual([
    { id: 1, action: 'startLoad', token, rate: 200, hotKey: false, durationMs: 300_000 },
  ]);
});

it.each([
  ['load', { rate: PLAYGROUND_RATE.max + 1 }],
  ['load', { durationMs: 86_400_000 }],
  ['load', { action: 'kill' }],
  ['pause', { node: 'n1', durationMs: 0 }],
  ['kill', { node: 'router' }],
  ['slow-disk', { node: 'n1', delayMs: 0 }],
  ['hang-disk', { node: 'n1', delayMs: 400 }],
  ['resume', {}],
  ['faults', { kind: 'wipe' }],
  ['faults', { kind: 'split-one', node: 'n1' }],
  ['faults', { kind: 'delay', durationMs: 2 ** 31 }],
])('refuses %s with %j, without asking `up`', async (path, json) => {
  const { http, requests } = await openWithUp(() => null);
  expect((await http.send('POST', `/v1/playground/${path}`, { json })).status).toBe(400);
  expect(requests).toEqual([]);
});

it.each([
  [409, { conflict: 'why' }],
  [403, { error: { code: 'PERMISSION_DENIED', message: 'why', outcome: 'not_applied' } }],
])('turns a refusal of `up` into %d', async (status, reply) => {
  const { http } = await openWithUp(() => reply);
  expect((await http.send('POST', '/v1/playground/load')).json).toMatchObject({ status, detail: 'why' });
});

it('bounds the requests that wait for `up`, and matches answers in any order', async () => {
  const { http, requests, reply } = await openWithUp(() => null);
  const tokens = Array.from({ length: PLAYGROUND_REQUESTS_MAX }, (_, index) => `${index}`);
  const waiting = tokens.map((token) =>
    http.send('GET', '/v1/playground', { headers: { 'ringkeep-up-token': token } }),
  );
  await soon(() => expect(requests).toHaveLength(tokens.length));
  expect((await http.send('GET', '/v1/playground')).json).toMatchObject({ status: 503, code: 'OVERLOADED' });
  for (const { id, token } of requests.toReversed()) reply({ id, result: { token } });
  expect((await Promise.all(waiting)).map(({ json }) => json.token)).toEqual(tokens);
});
