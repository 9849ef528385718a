/**
 * Sends, cancels and receives the messages of queues, and ends or extends their claims.
 * INVARIANT: the gateway keeps nothing about a claim. Its receipt names a stored row, so any gateway accepts it.
 */
import { type MessageSelector, type SendOptions, timeOfId } from '../../client/messages/index.ts';
import {
  type Claim,
  checkRetryPolicy,
  type Delivery,
  errorText,
  type RetryPolicy,
} from '../../client/queues/index.ts';
import {
  CLAIM_MS,
  CLAIM_MS_MAX,
  CLAIM_MS_MIN,
  CLIENT_IDEMPOTENCY_KEY_BYTES_MAX,
  DEAD_LETTER_ERROR_LENGTH_MAX,
  MESSAGE_GROUP_BYTES_MAX,
  MESSAGE_KEY_BYTES_MAX,
  RECEIVE_BYTES_TARGET,
  RECEIVE_MESSAGES_MAX,
  RECEIVE_WAIT_MS_MAX,
  TTL_MS_MAX,
} from '../../common/limits.ts';
import {
  type Call,
  defineOperation,
  invalid,
  JSON_TYPE,
  type Operation,
  Problem,
  schema,
} from '../http/index.ts';
import { type JsonCodec, OCCURRENCE_FIELD, VALUE_FIELDS } from '../schemas/index.ts';
import { idempotencyKeyOf, type TimeoutQuery, untilTimeout } from './call-options.ts';
import { formatWithValue } from './entries.ts';
import { NAME_QUERY, queueIn, TIMED_NAME_QUERY } from './queue-names.ts';
import { CODEC_HEADER, CODEC_QUERY, fromRequestBody, VALUE_CONTENT } from './values.ts';

const { choice, closedObject, flag, integer, list, object, orNull, text } = schema;

/** The options of a message. */
export const SEND_FIELDS = {
  delayMs: integer('The message is not delivered before this time has passed.', 0, TTL_MS_MAX),
  at: integer(
    'Instead of `delayMs`: when the message is due, in ms since 1970. A time that has passed means now.',
  ),
  group: text(
    `Up to ${MESSAGE_GROUP_BYTES_MAX} bytes. The messages of a group are delivered one at a time, in order.`,
  ),
  key: text(
    `Up to ${MESSAGE_KEY_BYTES_MAX} bytes, by which the message can be cancelled. It replaces a waiting message with this key.`,
  ),
  replaces: text('Instead of `key`: the id of a message that is cancelled in the same commit, if it waits.'),
};

/** The fields that name a message to cancel. */
export const SELECTOR_FIELDS = {
  id: text('The `id` that sending the message has returned.'),
  key: text('Instead of `id`: the `key` with which the message was sent.'),
};

/** The values of `SELECTOR_FIELDS`. */
export interface SelectorFields {
  readonly id?: string;
  readonly key?: string;
}

/** Returns the argument of `cancel`. Throws a Problem unless exactly one field is given. */
export function selectorOf({ id, key }: SelectorFields): MessageSelector {
  if ((id === undefined) === (key === undefined))
    throw invalid('name the message to cancel by either id or key');
  return id ?? { key: key! };
}

const DEFAULT_POLICY = checkRetryPolicy({});
const CLAIM_TIME = {
  claimMs: {
    ...integer(
      'The time from now after which the message may be delivered again.',
      CLAIM_MS_MIN,
      CLAIM_MS_MAX,
    ),
    default: CLAIM_MS,
  },
};
const ATTEMPTS = {
  attemptsMax: {
    ...integer('The message becomes a dead letter when this many attempts have failed or expired.', 1),
    default: DEFAULT_POLICY.attemptsMax,
  },
};
const ON_A_QUEUE = { method: 'POST', tag: 'Queues', query: NAME_QUERY, problems: [409, 507] } as const;
const LOST_CLAIM_NOTE = 'If the claim has ended, the response is 409 with the code `FENCED`.';
const CLAIM_ENDED = new Problem(
  409,
  'FENCED',
  'the claim has ended: its message was already acknowledged or failed, or the claim expired and the message was received again',
);

const MESSAGE = object(
  'Message',
  {
    id: text('The id of the message, which is the same in all its attempts.'),
    receipt: text('Names this claim of the message. It needs no escaping in a URL.'),
    attempt: integer('The number of this attempt.', 1),
    group: orNull(text("The message's group.")),
    sentAt: integer("When the message was sent, in ms since 1970 by the sender's clock."),
  },
  { ...OCCURRENCE_FIELD, ...VALUE_FIELDS },
);

interface ReceiveBody {
  readonly count: number;
  readonly waitMs: number;
  readonly claimMs: number;
  readonly attemptsMax: number;
}

/** Makes messages that cannot be delivered due again. If that fails, they return when their claims expire. */
async function giveBack(deliveries: readonly Delivery[]): Promise<void> {
  await Promise.allSettled(deliveries.map(({ claim }) => claim.giveBack(0)));
}

/** Returns the JSON of as many messages as fit into the gateway's budget. Rejects with OVERLOADED if none does. */
async function formatWithinBudget(call: Call, deliveries: readonly Delivery[]): Promise<string[]> {
  const messages: string[] = [];
  let bytes = 0;
  try {
    for (const { claim, body } of deliveries) {
      const { id, attempts: attempt, group } = claim.row;
      const fields = { id, receipt: claim.receipt, attempt, group: group || null, sentAt: timeOfId(id) };
      const message = await formatWithValue(call, { ...fields, occurrence: claim.row.occurrence }, body);
      bytes += message.length;
      call.reserve(bytes);
      messages.push(message);
    }
  } catch (error) {
    await giveBack(deliveries.slice(messages.length));
    if (messages.length === 0) throw error;
  }
  return messages;
}

async function receive(call: Call<object, ReceiveBody>): Promise<unknown> {
  const queue = queueIn(call);
  if (call.body.waitMs > 0) call.context.checkRoomToWait();
  const { signal, keepUntil, release } = call.context.receives.take(call.caller, queue.name);
  call.whenDone(release);
  const deliveries = await queue.receive({ ...call.body, bytesMax: RECEIVE_BYTES_TARGET, signal, keepUntil });
  // The caller may have disconnected while the claims were being committed.
  if (call.request.raw.socket.destroyed) await giveBack(deliveries.splice(0));
  const messages = await formatWithinBudget(call, deliveries);
  return call.reply.type(JSON_TYPE).send(`{"messages":[${messages.join(',')}]}`);
}

/** Applies `change` to the claim that the path names. `change` resolves with false or null if the claim has ended. */
async function changeClaim<R>(call: Call, change: (claim: Claim) => Promise<R | false | null>): Promise<R> {
  const claim = await queueIn(call).findClaim(call.pathText('receipt'));
  const result = claim && (await change(claim));
  if (!result) throw CLAIM_ENDED;
  return result;
}

const SEND = defineOperation<
  Pick<SendOptions, keyof typeof SEND_FIELDS> & TimeoutQuery & { codec?: JsonCodec },
  Buffer
>({
  ...ON_A_QUEUE,
  id: 'sendMessage',
  problems: [...ON_A_QUEUE.problems, 422],
  path: '/queues/{queue}/messages',
  summary: 'Send a message',
  description:
    'The body is the value, and `Content-Type` selects its codec as for a put. A queue need not be created.',
  query: { ...SEND_FIELDS, ...CODEC_QUERY, ...TIMED_NAME_QUERY },
  headers: {
    'Idempotency-Key': text(
      `Up to ${CLIENT_IDEMPOTENCY_KEY_BYTES_MAX} bytes. For 24 hours, a repeat has no effect, and a different message with this key is refused.`,
    ),
    ...CODEC_HEADER,
  },
  body: { content: VALUE_CONTENT },
  responses: {
    200: {
      description: 'A quorum has stored the message.',
      content: {
        'application/json': object(
          'SendReceipt',
          {
            id: text('The id of the message. For a repeat, that of the first message.'),
            repeated: flag(
              'True if the same message was sent with this idempotency key before, so that nothing was sent.',
            ),
          },
          {
            replaced: flag('Present only with `key` or `replaces`. True if a waiting message was cancelled.'),
          },
        ),
      },
    },
  },
  async handle(call) {
    const { delayMs, at, group, key, replaces } = call.query;
    const value = await fromRequestBody(call, { queue: queueIn(call).name });
    return queueIn(call).send(value, {
      delayMs,
      at,
      group,
      key,
      replaces,
      idempotencyKey: idempotencyKeyOf(call),
      ...untilTimeout(call),
    });
  },
});

const CANCEL = defineOperation<TimeoutQuery, SelectorFields>({
  ...ON_A_QUEUE,
  id: 'cancelMessage',
  isUnsafeToRepeat: true,
  query: TIMED_NAME_QUERY,
  path: '/queues/{queue}/cancel',
  summary: 'Cancel a waiting message',
  description: 'It needs the rights `send` and `inspect`, or `consume`.',
  body: { json: closedObject('CancelRequest', {}, SELECTOR_FIELDS) },
  responses: {
    200: {
      description: 'Whether this request has deleted the message.',
      content: {
        'application/json': object('CancelResult', {
          cancelled: flag('False if the message is claimed, finished or a dead letter, or if there is none.'),
        }),
      },
    },
  },
  handle: async (call) => ({
    cancelled: await queueIn(call).cancel(selectorOf(call.body), untilTimeout(call)),
  }),
});

const RECEIVE = defineOperation<object, ReceiveBody>({
  ...ON_A_QUEUE,
  id: 'receiveMessages',
  path: '/queues/{queue}/receive',
  summary: 'Claim messages, and wait for them if there are none',
  description: 'Acknowledge, fail or extend each message within `claimMs`, or it is delivered again.',
  body: {
    isOptional: true,
    json: closedObject(
      'ReceiveRequest',
      {},
      {
        count: { ...integer('The most messages to receive.', 1, RECEIVE_MESSAGES_MAX), default: 1 },
        waitMs: { ...integer('How long to wait for the first message.', 0, RECEIVE_WAIT_MS_MAX), default: 0 },
        ...CLAIM_TIME,
        ...ATTEMPTS,
      },
    ),
  },
  responses: {
    200: {
      description: 'The messages, as soon as there is one.',
      content: {
        'application/json': object('Messages', {
          messages: list(
            'Empty if the wait has ended. There may be fewer than `count` although more are ready.',
            MESSAGE,
          ),
        }),
      },
    },
  },
  handle: receive,
});

const ACKNOWLEDGE = defineOperation({
  ...ON_A_QUEUE,
  id: 'acknowledgeMessage',
  path: '/queues/{queue}/claims/{receipt}/acknowledge',
  summary: 'Acknowledge a message, which deletes it',
  description: LOST_CLAIM_NOTE,
  responses: { 204: { description: 'The message is deleted.' } },
  async handle(call) {
    await changeClaim(call, (claim) => claim.acknowledge());
    return call.reply.code(204).send();
  },
});

const FAIL = defineOperation<object, Partial<RetryPolicy> & { error: string }>({
  ...ON_A_QUEUE,
  id: 'failMessage',
  path: '/queues/{queue}/claims/{receipt}/fail',
  summary: 'Retry a message later, or make it a dead letter',
  description: `With \`attemptsMax\` 1, the message becomes a dead letter at once. ${LOST_CLAIM_NOTE}`,
  body: {
    isOptional: true,
    json: closedObject(
      'FailRequest',
      {},
      {
        error: text(
          `What went wrong. A dead letter keeps the first ${DEAD_LETTER_ERROR_LENGTH_MAX} characters.`,
          {
            default: 'the receiver reported a failure',
          },
        ),
        ...ATTEMPTS,
        backoffMs: {
          ...integer(
            'The pause after the first attempt. It doubles with each further one, and is shortened at random by up to half.',
            0,
            TTL_MS_MAX,
          ),
          default: DEFAULT_POLICY.backoffMs,
        },
        backoffMsMax: integer(
          `The longest pause. Defaults to ${DEFAULT_POLICY.backoffMsMax}, or to \`backoffMs\` if that is more.`,
          0,
          TTL_MS_MAX,
        ),
      },
    ),
  },
  responses: {
    200: {
      description: 'The claim has ended.',
      content: {
        'application/json': object('FailResult', {
          state: choice('Whether the message will be delivered again, or is a dead letter.', [
            'retried',
            'dead',
          ]),
        }),
      },
    },
  },
  async handle(call) {
    const { error, ...options } = call.body;
    const policy = checkRetryPolicy(options);
    return { state: await changeClaim(call, (claim) => claim.fail(errorText(error), policy)) };
  },
});

const EXTEND = defineOperation<object, { claimMs: number }>({
  ...ON_A_QUEUE,
  id: 'extendClaim',
  path: '/queues/{queue}/claims/{receipt}/extend',
  summary: 'Keep a message for longer',
  description: `The receipt stays the same. ${LOST_CLAIM_NOTE}`,
  body: { isOptional: true, json: closedObject('ExtendRequest', {}, CLAIM_TIME) },
  responses: { 204: { description: 'The claim expires `claimMs` from now.' } },
  async handle(call) {
    await changeClaim(call, (claim) => claim.extend(call.body.claimMs));
    return call.reply.code(204).send();
  },
});

export const MESSAGE_OPERATIONS: readonly Operation[] = [SEND, CANCEL, RECEIVE, ACKNOWLEDGE, FAIL, EXTEND];
