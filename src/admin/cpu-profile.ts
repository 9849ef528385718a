/**
 * Records a CPU profile of this node or router with V8's sampling profiler. The inspector session stays inside the
 * process, so no port is opened.
 * INVARIANT: at most one profile is recorded at a time, and the profiler is off when it has ended.
 */
import { setTimeout as delay } from 'node:timers/promises';
import { RingkeepError } from '../common/errors.ts';
import { ITEM_BYTES_MAX, PROFILE_MS_MAX, PROFILE_SAMPLES_MAX } from '../common/limits.ts';
import type { ProfileReply } from '../wire/protocol/index.ts';

const INTERVAL_MICROSECONDS_MIN = 1_000;
/** The announcement of a pause gets several turns of the event loop to reach its socket. */
const ANNOUNCEMENT = { turns: 4, turnMs: 20 };

/** When the running profile will end, by `performance.now()`. Null if there is none. */
let endsAt: number | null = null;

/** Returns whether this process is recording a CPU profile, or is about to. */
export function isProfiling(): boolean {
  return endsAt !== null;
}

async function record(durationMs: number): Promise<ProfileReply> {
  const { Session } = await import('node:inspector/promises');
  const session = new Session();
  session.connect();
  try {
    const interval = Math.max(
      INTERVAL_MICROSECONDS_MIN,
      Math.ceil((1_000 * durationMs) / PROFILE_SAMPLES_MAX),
    );
    await session.post('Profiler.enable');
    await session.post('Profiler.setSamplingInterval', { interval });
    const before = performance.now();
    // V8 walks the whole heap here to list the compiled functions.
    await session.post('Profiler.start');
    const pauseMs = Math.round(performance.now() - before);
    endsAt = performance.now() + durationMs;
    // A profile must not keep a stopping process alive.
    await delay(durationMs, undefined, { ref: false });
    const { profile } = await session.post('Profiler.stop');
    return { json: JSON.stringify(profile), pauseMs };
  } finally {
    session.disconnect();
  }
}

/**
 * Records a profile for `durationMs`. Starting the profiler pauses the process, so `announce` is called shortly before,
 * when `isProfiling` is already true. Rejects with RingkeepError INVALID_ARGUMENT for a duration outside
 * [1, PROFILE_MS_MAX] or if Node.js refuses to profile, OVERLOADED during another profile, or MESSAGE_TOO_LARGE.
 */
export async function recordCpuProfile(durationMs: number, announce?: () => void): Promise<ProfileReply> {
  if (!(durationMs >= 1 && durationMs <= PROFILE_MS_MAX))
    throw new RingkeepError('INVALID_ARGUMENT', `a CPU profile must last from 1 to ${PROFILE_MS_MAX} ms`);
  if (endsAt !== null) {
    const seconds = Math.max(1, Math.ceil((endsAt - performance.now()) / 1_000));
    throw new RingkeepError('OVERLOADED', `another CPU profile is being recorded; try again in ${seconds} s`);
  }
  endsAt = performance.now() + durationMs;
  try {
    announce?.();
    for (let turn = 0; announce && turn < ANNOUNCEMENT.turns; turn += 1) await delay(ANNOUNCEMENT.turnMs);
    const reply = await record(durationMs).catch((cause: Error) => {
      const text = `Node.js cannot profile this process: ${cause.message}`;
      throw new RingkeepError('INVALID_ARGUMENT', text, 'not_applied', { cause });
    });
    if (Buffer.byteLength(reply.json) <= ITEM_BYTES_MAX) return reply;
    throw new RingkeepError('MESSAGE_TOO_LARGE', 'the CPU profile is too large to send; take a shorter one');
  } finally {
    endsAt = null;
  }
}
