import { describe, expect, it } from 'vitest';
import { type ErrorCode, RingkeepError } from '../../common/errors.ts';
import { askEndpoints, askEndpointsAtOnce, RouterList } from './endpoints.ts';

/** Scripts endpoints that reply with a number, or fail with a code. `asked` records the order of the requests. */
function script(answers: Record<string, number | ErrorCode>) {
  const asked: string[] = [];
  const request = async (endpoint: string): Promise<number> => {
    asked.push(endpoint);
    const answer = answers[endpoint]!;
    if (typeof answer === 'string') throw new RingkeepError(answer, `from ${endpoint}`);
    return answer;
  };
  return { endpoints: Object.keys(answers), request, asked };
}

const rank = (reply: number): number => reply;

describe.each([
  ['a call that takes the first reply', askEndpoints, {}],
  ['a call that ranks replies', askEndpoints, { rank }],
  ['a call to all endpoints at once', askEndpointsAtOnce, { rank }],
] as const)('%s', (_name, ask, options) => {
  it.each([
    ['UNAUTHENTICATED', 'UNAVAILABLE'],
    ['PERMISSION_DENIED', 'DEADLINE_EXCEEDED'],
    ['UNAUTHENTICATED', 'NOT_READY'],
    ['UNAUTHENTICATED', 'TLS_FAILED'],
    ['TLS_FAILED', 'UNAVAILABLE'],
    ['WRONG_CLUSTER', 'SHUTTING_DOWN'],
    ['WRONG_CLUSTER', 'NOT_READY'],
    ['NOT_READY', 'SHUTTING_DOWN'],
    ['NOT_READY', 'DEADLINE_EXCEEDED'],
    ['INVALID_ARGUMENT', 'UNAVAILABLE'],
  ] as const)('reports %s rather than %s, in both orders', async (code, hidden) => {
    for (const { endpoints, request } of [script({ a: code, b: hidden }), script({ a: hidden, b: code })])
      await expect(ask(endpoints, request, options)).rejects.toMatchObject({ code });
  });

  it('succeeds although the first endpoint is down', async () => {
    const { endpoints, request } = script({ a: 'UNAVAILABLE', b: 1 });
    expect(await ask(endpoints, request, options)).toMatchObject({
      best: { endpoint: 'b', reply: 1 },
      failures: [{ endpoint: 'a' }],
    });
  });

  it('does not take a bug for a failed endpoint', async () => {
    const request = async (endpoint: string) => {
      if (endpoint === 'a') throw new TypeError('a bug');
      return 1;
    };
    await expect(ask(['a', 'b'], request, options)).rejects.toThrow(TypeError);
  });
});

it('presents refused credentials to no further router, unless it looks for the best reply', async () => {
  const { endpoints, request, asked } = script({ a: 'UNAUTHENTICATED', b: 1 });
  await expect(askEndpoints(endpoints, request)).rejects.toMatchObject({ code: 'UNAUTHENTICATED' });
  expect(asked).toEqual(['a']);
  expect((await askEndpoints(endpoints, request, { rank })).best.endpoint).toBe('b');
});

it('stops at an error that the caller declares final', async () => {
  const { endpoints, request } = script({ a: 'NOT_READY', b: 'RATE_LIMITED', c: 1 });
  const call = askEndpoints(endpoints, request, { isFinal: ({ code }) => code === 'RATE_LIMITED' });
  await expect(call).rejects.toMatchObject({ code: 'RATE_LIMITED' });
});

it('takes the first of the best replies, and stops at a complete one', async () => {
  const partial = script({ a: 1, b: 2, c: 2, d: 'UNAVAILABLE' });
  const { best, replies } = await askEndpoints(partial.endpoints, partial.request, { rank });
  expect([best.endpoint, replies.length]).toEqual(['b', 3]);
  const complete = script({ a: 1, b: Number.POSITIVE_INFINITY, c: 2 });
  await askEndpoints(complete.endpoints, complete.request, { rank });
  expect(complete.asked).toEqual(['a', 'b']);
});

it('tells `explain` which endpoint gave the reported error', async () => {
  const { endpoints, request } = script({ a: 'WRONG_CLUSTER', b: 'UNAVAILABLE' });
  const call = askEndpoints(endpoints, request, {
    explain: ({ endpoint, error }) => new RingkeepError(error.code, `check ${endpoint}`),
  });
  await expect(call).rejects.toThrow('WRONG_CLUSTER: check a');
});

it('asks first the router that replied last', async () => {
  const { endpoints, request, asked } = script({ a: 'DEADLINE_EXCEEDED', b: 1 });
  const routers = new RouterList(endpoints);
  expect([await routers.ask(request, {}), await routers.ask(request, {})]).toEqual([1, 1]);
  expect(asked).toEqual(['a', 'b', 'b']);
});
