/** Measures one window of throughput or latency on a new queue. Senders and the worker run in this process. */
import { setTimeout as delay } from 'node:timers/promises';
import { createHistogram, latencyOf, recordMs } from '../load/histogram.ts';
import { monotonicMs } from '../load/monotonic.ts';
import type { Measurement } from '../study/index.ts';
import type { Channel } from './broker.ts';
import { type Senders, Traffic } from './traffic.ts';

/** The length of a measurement. */
export interface Window {
  readonly warmUpMs: number;
  readonly durationMs: number;
}

/**
 * Measures messages per second, with as many handlers as senders. The time runs from the first send into an empty
 * queue until the last acknowledgement is stored, so work that a system leaves for later is included.
 */
export async function measureThroughput(
  channel: Channel,
  load: Senders & { readonly groups: number },
  { warmUpMs, durationMs }: Window,
): Promise<Measurement> {
  const traffic = new Traffic(channel, load.groups);
  const worker = traffic.consume(load.concurrency);
  const runUntil = async (endAt: number): Promise<void> => {
    await traffic.sendWhile(load, () => monotonicMs() < endAt);
    await traffic.drain();
  };
  await runUntil(monotonicMs() + warmUpMs);
  const warmUpMessages = traffic.ledger.issued;
  const from = monotonicMs();
  await runUntil(from + durationMs);
  const elapsedMs = (await worker.close()) - from;
  await traffic.verify();
  const messages = traffic.ledger.issued - warmUpMessages;
  return traffic.report({ throughput: (messages * 1_000) / elapsedMs, messages });
}

/**
 * Measures the time from the call of a send to the start of its handler. Sends are evenly spaced at `rate` per second,
 * and do not wait for each other (an open loop).
 */
export async function measureLatency(
  channel: Channel,
  { rate, concurrency }: { readonly rate: number; readonly concurrency: number },
  { warmUpMs, durationMs }: Window,
): Promise<Measurement> {
  const traffic = new Traffic(channel);
  const latency = createHistogram();
  const sentAt: number[] = [];
  let firstMeasured = Number.POSITIVE_INFINITY;
  const worker = traffic.consume(concurrency, (number) => {
    if (number >= firstMeasured) recordMs(latency, monotonicMs() - sentAt[number]!);
  });
  const runFor = async (ms: number): Promise<void> => {
    const from = monotonicMs();
    const sends: Promise<unknown>[] = [];
    while (sends.length < (ms * rate) / 1_000) {
      const waitMs = from + (sends.length * 1_000) / rate - monotonicMs();
      if (waitMs > 0) await delay(waitMs);
      sentAt.push(monotonicMs());
      const send = traffic.send();
      // A send may fail before the loop has ended. `Promise.all` reports that afterwards.
      send.catch(() => {});
      sends.push(send);
    }
    await traffic.unlessStalled(Promise.all(sends));
    await traffic.drain();
  };
  await runFor(warmUpMs);
  firstMeasured = sentAt.length;
  await runFor(durationMs);
  await worker.close();
  await traffic.verify();
  const { count, p50, p99 } = latencyOf(latency);
  return traffic.report({ p50Ms: p50, p99Ms: p99, messages: count });
}
