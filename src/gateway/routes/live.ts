/**
 * Streams a cluster's throughput, latency, processes, health and events, as one server-sent event per second.
 * INVARIANT: every frame is sampled with the caller's credentials, so a revoked right ends the stream.
 */
import type { ServerResponse } from 'node:http';
import { type HealthReport, judgeUnanswered } from '../../admin/health/index.ts';
import { type Frame, Monitor, processesWithRates } from '../../client/api/index.ts';
import { messageWithoutCode } from '../../common/errors.ts';
import { GATEWAY_ADMIN_TIMEOUT_MS } from '../../common/limits.ts';
import { connectionFailureReason } from '../../wire/protocol/index.ts';
import { type Call, defineOperation, drain, eventStreamOf, schema, streamEvents } from '../http/index.ts';
import { LIVE_FRAME, type LiveFrame } from '../schemas/index.ts';

const FRAME_MS = 1_000;

interface LiveQuery {
  readonly partitionRates: boolean;
}

function healthOf({ health, error }: Frame): HealthReport | null {
  return error === null ? health : judgeUnanswered(error.code, connectionFailureReason(error));
}

/** Rounds rates to one decimal, which makes a frame with thousands of them a fifth as large. */
function rounded(rates: readonly number[]): number[] {
  return rates.map((rate) => Math.round(rate * 10) / 10);
}

function toLiveFrame(frame: Frame): LiveFrame {
  const { time, error, figures } = frame;
  const { sample, rates, events = [] } = figures ?? {};
  const { health = null, problems = [] } = healthOf(frame) ?? {};
  const byPartition = rates?.partitions;
  return {
    time,
    error: error && messageWithoutCode(error),
    health,
    problems,
    partitionCount: sample?.partitions ?? 0,
    total: rates?.total ?? null,
    operations: rates?.operations ?? {},
    routers: processesWithRates(sample?.routers, rates?.routers),
    nodes: processesWithRates(sample?.nodes, rates?.nodes).map(({ leaders, avoided = null, ...node }) => ({
      ...node,
      leads: leaders,
      avoided,
    })),
    events,
    partitionRates: byPartition
      ? { reads: rounded(byPartition.reads), writes: rounded(byPartition.writes) }
      : null,
  };
}

async function sendFrame(response: ServerResponse, frame: Frame, signal: AbortSignal): Promise<void> {
  if (!response.write(`data: ${JSON.stringify(toLiveFrame(frame))}\n\n`)) await drain(response, signal);
}

async function followCluster(call: Call<LiveQuery>): Promise<unknown> {
  const { caller, query, context, reply } = call;
  context.checkRoomToWait();
  const slot = context.streams.take(caller.user);
  const { signal } = slot;
  call.whenDone(() => slot.abort());
  try {
    const liveSlot = context.liveStreams.take(caller.user);
    call.whenDone(() => liveSlot.abort());
    const options = {
      partitionCounts: query.partitionRates,
      eventsAfter: 0,
      timeoutMs: GATEWAY_ADMIN_TIMEOUT_MS,
    };
    const monitor = new Monitor(caller.db.admin, options);
    const first = await monitor.next();
    // An error that is no outage, such as a failed TLS handshake, is a refusal.
    if (first.error !== null && healthOf(first) === null) throw first.error;
    await streamEvents(call, 'followCluster', async (response) => {
      await sendFrame(response, first, signal);
      for await (const frame of monitor.follow(FRAME_MS, signal)) await sendFrame(response, frame, signal);
    });
    return reply;
  } finally {
    slot.abort();
  }
}

export const LIVE_OPERATION = defineOperation<LiveQuery>({
  id: 'followCluster',
  method: 'GET',
  path: '/live',
  tag: 'Cluster',
  summary: 'Follow throughput, latency, health and events as server-sent events',
  description:
    'Each unnamed event is a `LiveFrame`. The first comes at once and has no rates, and then one comes every second, also during an outage. ' +
    '`health` is null until its first check ends. It is checked when a process or a leader changes, and otherwise every 2 to 10 s. ' +
    'If the credentials expire or lose their right, the last event is named `problem`.',
  query: {
    partitionRates: schema.flag(
      'Whether frames have the reads and writes of every partition. Each key of a batch counts, and scans do not.',
      {
        default: false,
      },
    ),
  },
  responses: { 200: eventStreamOf(LIVE_FRAME) },
  handle: followCluster,
});
