/**
 * Calls of the SDK from the call to the result, with a router in memory that answers at once: what the client itself costs, and what it
 * costs to trace them (docs/TRACING.md).
 */
import { tracingChannel } from 'node:diagnostics_channel';
import type { Bench } from 'tinybench';
import { createClient } from '#src/client/api/client.ts';
import type { OperationTrace } from '#src/client/engine/tracing.ts';
import type { RequestStreamHandlers } from '#src/wire/protocol/contract.ts';
import type { Reply, Value, Welcome } from '#src/wire/protocol/messages.ts';
import { BATCH, VALUE } from './samples.ts';

const WELCOME: Welcome = {
  ...{ protocol: 1, clusterId: 'bench', role: 'router', nodeId: 'r1', boot: 1, partitions: 12, storeId: '' },
  ...{ maxInFlight: 1_000, keyBytesMax: 4_096, valueBytesMax: 1_048_576 },
};
const value: Value = {
  ...{ found: true, value: VALUE, codec: 1, version: 7, epoch: 1, partition: 3 },
  ...{ expiresAt: 0, seenIndex: 7, stalenessMs: 0 },
};

/** A session whose answers all leave at the end of the turn, as over the wire. */
function openStream(_address: string, _hello: unknown, handlers: RequestStreamHandlers) {
  let replies: Reply[] = [];
  setImmediate(() => handlers.onWelcome(WELCOME));
  return {
    ...{ ready: true, bufferedBytes: 0, cancel: () => {}, credit: () => {}, close: () => {} },
    send: ({ id }: { id: number }) => {
      if (replies.length === 0)
        setImmediate(() => {
          const due = replies;
          replies = [];
          handlers.onReplies(due);
        });
      replies.push({ id, end: true, result: 'value', value });
      return true;
    },
  };
}

const noWatch = () => {
  throw new Error('a routed client watches no topology');
};

/** Adds the calls. */
export function addCalls(bench: Bench): void {
  const db = createClient({ openStream, watchTopology: noWatch }, 'ringkeep://127.0.0.1:7400');
  const keys = Array.from({ length: BATCH }, (_, number) => `user${number}`);
  const gets = async (): Promise<void> => {
    await Promise.all(keys.map((key) => db.get(key)));
  };
  let attempts = 0;
  const subscribers = {
    ...{ start: () => {}, end: () => {}, asyncStart: () => {}, error: () => {} },
    asyncEnd: (operation: OperationTrace) => {
      attempts += operation.attempts;
    },
  };
  const channel = tracingChannel<unknown, OperationTrace>('ringkeep:operation');
  bench.add(`get by the SDK x${BATCH}`, gets);
  bench.add(`get by the SDK, traced x${BATCH}`, gets, {
    beforeAll: () => channel.subscribe(subscribers),
    afterAll: () => {
      channel.unsubscribe(subscribers);
      if (attempts === 0) throw new Error('nothing was traced');
    },
  });
}
