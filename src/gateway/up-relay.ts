/**
 * Sends the playground's requests to the `ringkeep up` that started this gateway, and matches the replies to them.
 * INVARIANT: at most PLAYGROUND_REQUESTS_MAX requests are unanswered, so callers without the token cannot flood `up`.
 */
import { type ErrorCode, type Outcome, RingkeepError } from '../common/errors.ts';
import { PLAYGROUND_REPLY_MS, PLAYGROUND_REQUESTS_MAX } from '../common/limits.ts';
import { Problem, type UpRelay } from './http/index.ts';
import type { UpChannel } from './options.ts';
import type { PlaygroundReply } from './schemas/index.ts';

function resultOf(reply: PlaygroundReply): unknown {
  if ('result' in reply) return reply.result;
  if ('conflict' in reply) throw new Problem(409, 'CONDITION_FAILED', reply.conflict);
  const { code, message, outcome } = reply.error;
  throw new RingkeepError(code as ErrorCode, message, outcome as Outcome);
}

/** Returns the relay that uses `channel`. */
export function createUpRelay(channel: UpChannel): UpRelay {
  const unanswered = new Map<number, (reply: PlaygroundReply) => void>();
  let lastId = 0;
  channel.onMessage((message) => {
    const reply = message as PlaygroundReply;
    unanswered.get(reply.id)?.(reply);
    unanswered.delete(reply.id);
  });
  return {
    async send(request) {
      if (unanswered.size >= PLAYGROUND_REQUESTS_MAX)
        throw new RingkeepError('OVERLOADED', 'too many requests are waiting for `ringkeep up`');
      const id = ++lastId;
      let timer: NodeJS.Timeout | undefined;
      const replied = new Promise<PlaygroundReply>((resolve, reject) => {
        unanswered.set(id, resolve);
        const text = `\`ringkeep up\` has not answered within ${PLAYGROUND_REPLY_MS} ms; it may be suspended`;
        timer = setTimeout(
          () => reject(new RingkeepError('DEADLINE_EXCEEDED', text, 'unknown')),
          PLAYGROUND_REPLY_MS,
        );
        channel.send({ ...request, id });
      });
      return resultOf(await replied.finally(() => clearTimeout(timer)));
    },
  };
}
