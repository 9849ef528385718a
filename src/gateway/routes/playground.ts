/**
 * Describes the playground's operations, and relays them to the `ringkeep up` that started this gateway.
 * INVARIANT: the gateway does not know the token of `up`, and carries out no action itself.
 */
import { PLAYGROUND_FAULT_MS, PLAYGROUND_LOAD_MS, PLAYGROUND_RATE } from '../../common/limits.ts';
import { type Call, defineOperation, type Operation, Problem, type Schema, schema } from '../http/index.ts';
import type { LoadSettings, PlaygroundAction } from './playground-types.ts';

/** A gateway relays only this many characters of a token to `up`, whose own token is shorter. */
export const PLAYGROUND_TOKEN_LENGTH_MAX = 128;

const LOAD = schema.object('PlaygroundLoad', {
  phase: schema.choice(
    '`checking` means that the writes have stopped, and the last check is still running.',
    ['running', 'checking', 'stopped'],
  ),
  rate: schema.integer('The checked writes per second.'),
  hotKey: schema.flag('Whether the load also sends many requests to a single key.'),
  durationMs: schema.integer('The time after which the load stops by itself.'),
  keyspace: schema.text("The keyspace of the load's keys."),
  prefix: schema.text("The prefix of the load's keys."),
  startedAt: schema.integer('When the load started, in ms since 1970.'),
  remainingMs: schema.integer('The time until the load stops by itself. 0 unless it is running.'),
  acknowledged: schema.integer('The writes that a quorum has acknowledged.'),
  failed: schema.integer('The writes that were refused, and did not take effect.'),
  unknown: schema.integer('The writes that got no answer, and may have taken effect.'),
  verified: schema.integer('The acknowledged writes that were read back.'),
  missing: schema.integer('The acknowledged writes that were found to be lost.'),
  missingKeys: schema.list('The keys of the first missing writes.', { type: 'string' }),
  rechecks: schema.integer('How often all keys have been read again, after a fault or at the end.'),
  recheckRemaining: schema.integer('The keys that the current recheck has yet to read.'),
  longestPauseMs: schema.integer('The longest time that a write has waited for its answer.'),
  lastError: schema.orNull(schema.text('The latest error of a write or a read.')),
});

const NODE = schema.object('PlaygroundNode', {
  id: schema.text("The node's id."),
  state: schema.choice('The state of its process.', ['running', 'paused', 'down', 'starting']),
  pid: schema.orNull(schema.integer('The id of its process. Null while it is down.')),
  resumesInMs: schema.orNull(schema.integer('The time until `up` resumes or restarts the node.')),
});

const STATE = schema.object('Playground', {
  load: schema.orNull(LOAD),
  nodes: schema.list('The nodes that `up` runs.', NODE),
});

const COMMON = {
  tag: 'Playground',
  // The token of `up` is the only credential, also in a secure cluster.
  isAnonymous: true,
  headers: { 'Ringkeep-Up-Token': schema.text('The token in the link that `ringkeep up` prints.') },
  responses: {
    200: { description: 'The state of the playground.', content: { 'application/json': STATE } },
  },
  problems: [404, 409],
} as const;

const NODE_ID = { node: schema.text("The node's id.", { pattern: '^n[0-9]{1,3}$', examples: ['n1'] }) };

function bounded(description: string, range: { min: number; default: number; max: number }): Schema {
  return { ...schema.integer(description, range.min, range.max), default: range.default };
}

function relay({ context, request }: Call, action: PlaygroundAction): Promise<unknown> {
  if (context.up === null)
    throw new Problem(
      404,
      'UNKNOWN_OPERATION',
      'only a gateway that `ringkeep up` has started has a playground',
    );
  const token = `${request.headers['ringkeep-up-token'] ?? ''}`;
  return context.up.send({ ...action, token: token.slice(0, PLAYGROUND_TOKEN_LENGTH_MAX) });
}

const GET_STATE = defineOperation({
  ...COMMON,
  id: 'getPlayground',
  method: 'GET',
  path: '/playground',
  summary: 'Describe the load, its check and the processes of the nodes',
  problems: [404],
  handle: (call) => relay(call, { action: 'state' }),
});

const START_LOAD = defineOperation<object, LoadSettings>({
  ...COMMON,
  id: 'startLoad',
  method: 'POST',
  path: '/playground/load',
  summary: 'Start a load, and the check that none of its writes is lost',
  description: 'The status is 409 until the previous load has stopped.',
  body: {
    isOptional: true,
    json: schema.closedObject(
      'LoadSettings',
      {},
      {
        rate: bounded('The checked writes per second.', PLAYGROUND_RATE),
        hotKey: schema.flag('Whether to also send many requests to a single key.', { default: false }),
        durationMs: bounded('The time after which the load stops by itself.', PLAYGROUND_LOAD_MS),
      },
    ),
  },
  handle: (call) => relay(call, { action: 'startLoad', ...call.body }),
});

const STOP_LOAD = defineOperation({
  ...COMMON,
  id: 'stopLoad',
  method: 'DELETE',
  path: '/playground/load',
  summary: 'Stop the load, and check all its keys once more',
  problems: [404],
  handle: (call) => relay(call, { action: 'stopLoad' }),
});

function faultOperation(action: 'kill' | 'pause', summary: string): Operation {
  const durationMs = bounded('The time after which `up` brings the node back.', PLAYGROUND_FAULT_MS);
  return defineOperation<object, { node: string; durationMs: number }>({
    ...COMMON,
    id: `${action}Node`,
    method: 'POST',
    path: `/playground/${action}`,
    summary,
    description: 'The status is 409 unless the node is running.',
    body: { json: schema.closedObject('NodeFault', NODE_ID, { durationMs }) },
    handle: (call) => relay(call, { action, ...call.body }),
  });
}

const RESUME = defineOperation<object, { node: string }>({
  ...COMMON,
  id: 'resumeNode',
  method: 'POST',
  path: '/playground/resume',
  summary: 'Resume a paused node, or restart a killed one, now',
  body: { json: schema.closedObject('NodeChoice', NODE_ID) },
  problems: [404],
  handle: (call) => relay(call, { action: 'resume', ...call.body }),
});

const LOGIN = defineOperation({
  ...COMMON,
  id: 'logInAsAdmin',
  method: 'POST',
  path: '/playground/login',
  summary: "Exchange the token of `up` for a token of a secure cluster's administrator",
  responses: {
    200: {
      description: 'A token of the user admin, for the header `Authorization: Bearer TOKEN`.',
      content: {
        'application/json': schema.object('AdminToken', {
          token: schema.text('The secret.'),
          expiresAt: schema.integer('When the token expires, in ms since 1970.'),
        }),
      },
    },
  },
  problems: [404],
  handle: (call) => relay(call, { action: 'login' }),
});

export const PLAYGROUND_OPERATIONS: readonly Operation[] = [
  GET_STATE,
  START_LOAD,
  STOP_LOAD,
  faultOperation('kill', 'Kill a node with SIGKILL'),
  faultOperation('pause', 'Pause a node with SIGSTOP'),
  RESUME,
  LOGIN,
];
