/** Runs the real admission against a queueing model of a server, on a clock of its own. */
import { describe, expect, it } from 'vitest';
import { putRequest, receiptReply } from '../../../test/support/fixtures/wire.ts';
import type { Request } from '../protocol/index.ts';
import { ServerLoad, StreamAdmission } from './admission.ts';
import { DEFAULT_LIMITS } from './bounds.ts';
import { SHARE_PERIOD_MS, unitsOf } from './fair-shares.ts';

const STEP_MS = 0.25;
const WARM_UP_MS = 2_000;
const END_MS = 8_000;

/** One core serves requests in arrival order. Writes then wait for an fsync, which commits all that waited for it. */
interface Machine {
  readonly unitMs: number;
  readonly syncMs: (now: number) => number;
}

/** A client keeps `inFlight` puts open, or sends one every `everyMs`. */
interface Load {
  readonly inFlight?: number;
  readonly everyMs?: number;
  readonly bytes?: number;
  readonly lowPriority?: boolean;
  readonly fromMs?: number;
}

interface Result {
  readonly count: number;
  readonly p99Ms: number;
}

class Client {
  readonly admission: StreamAdmission;
  readonly latencies: number[] = [];
  readonly #load: Load;
  readonly #template: Request;
  readonly #sentAt = new Map<number, number>();
  #lastId = 0;
  #dueAt: number;

  constructor(server: ServerLoad, load: Load, index: number) {
    this.admission = new StreamAdmission(DEFAULT_LIMITS, server, `client ${index}`, () => 0);
    this.#load = load;
    const request = putRequest(1, new Uint8Array(load.bytes ?? 10));
    this.#template = { ...request, timeLeftMs: 0, lowPriority: load.lowPriority ?? false };
    this.#dueAt = (load.fromMs ?? 0) + 7 * index;
  }

  /** Sends what is due, and returns the requests that start. */
  step(now: number): Request[] {
    const { inFlight = Number.POSITIVE_INFINITY, everyMs = 0 } = this.#load;
    const started = this.admission.mayResume(now) ? this.admission.resume(now, 512).requests : [];
    while (now >= this.#dueAt && this.#sentAt.size < inFlight) {
      this.#dueAt += everyMs;
      const request = { ...this.#template, id: ++this.#lastId };
      this.#sentAt.set(request.id, now);
      if (this.admission.mayStart(request, now)) {
        this.admission.start(request, now);
        started.push(request);
      } else this.admission.enqueue(request, now);
    }
    this.admission.account();
    return started;
  }

  answer(request: Request, now: number): void {
    this.admission.end(receiptReply(request), now);
    if (now >= WARM_UP_MS) this.latencies.push(now - this.#sentAt.get(request.id)!);
    this.#sentAt.delete(request.id);
  }
}

function run({ unitMs, syncMs }: Machine, loads: readonly Load[]): Result[] {
  const server = new ServerLoad();
  const clients = loads.map((load, index) => new Client(server, load, index));
  const jobs: { client: Client; request: Request; computedAt: number }[] = [];
  let [coreFreeAt, syncedAt, syncing, answered] = [0, 0, 0, 0];
  for (let now = 0; now < END_MS; now += STEP_MS) {
    if (now >= syncedAt) {
      for (; answered < syncing; answered++) jobs[answered]!.client.answer(jobs[answered]!.request, now);
      while (syncing < jobs.length && jobs[syncing]!.computedAt <= now) syncing++;
      if (syncing > answered) syncedAt = now + syncMs(now);
    }
    if (now > 0 && now % SHARE_PERIOD_MS === 0) server.shares.tick(now);
    for (const client of clients) {
      for (const request of client.step(now)) {
        coreFreeAt = Math.max(coreFreeAt, now) + unitMs * unitsOf(request.put!.value.length);
        jobs.push({ client, request, computedAt: coreFreeAt });
      }
    }
  }
  return clients.map(({ latencies }) => ({
    count: latencies.length,
    p99Ms: latencies.sort((a, b) => a - b)[Math.floor(0.99 * latencies.length)]!,
  }));
}

const SLOW_DISK: Machine = { unitMs: 0.05, syncMs: () => 10 };
const VERY_SLOW_DISK: Machine = { unitMs: 0.05, syncMs: () => 80 };
const SATURATED_CPU: Machine = { unitMs: 0.125, syncMs: () => 1 };
const MACHINES: [string, Machine][] = [
  ['a slow disk', SLOW_DISK],
  ['a very slow disk', VERY_SLOW_DISK],
  ['a saturated CPU', SATURATED_CPU],
];
const BUSY: Load = { inFlight: 256 };
const QUIET: Load = { everyMs: 200 };

describe.each(MACHINES)('with %s', (_, machine) => {
  it.each<[string, Load, Load[]]>([
    ['a quiet client', BUSY, [QUIET]],
    ['a quiet client that comes later', BUSY, [{ ...QUIET, fromMs: 1_000 }]],
    ['a client that sends once a second', BUSY, [{ everyMs: 1_000 }]],
    ['twenty quiet clients', BUSY, Array(20).fill(QUIET)],
    ['a quiet client, with large values', { inFlight: 16, bytes: 256 * 1024 }, [QUIET]],
  ])('a busy client keeps 85 percent of its rate beside %s', (_, busy, others) => {
    const [alone] = run(machine, [busy]);
    const [beside] = run(machine, [busy, ...others]);
    expect(beside!.count / alone!.count).toBeGreaterThan(0.85);
  });

  it.each([1_000, 2_000])('ordinary clients keep three quarters of their rate beside %i puts', (inFlight) => {
    const ordinary: Load[] = Array(8).fill({ inFlight: 32 });
    const [alone] = run(machine, ordinary);
    const [beside] = run(machine, [...ordinary, { inFlight, fromMs: 500 }]);
    expect(beside!.count / alone!.count).toBeGreaterThan(0.75);
  });

  it('low-priority work alone runs as fast as other work', () => {
    expect(run(machine, [{ ...BUSY, lowPriority: true }])).toEqual(run(machine, [BUSY]));
  });

  it.each([
    ['before', 0, 500],
    ['after', 500, 0],
  ])(
    'a modest load that begins %s low-priority work keeps its p99 within three times',
    (_, modestMs, bulkMs) => {
      const modest: Load = { everyMs: 5, fromMs: modestMs };
      const bulk: Load = { inFlight: 1_000, lowPriority: true, fromMs: bulkMs };
      const [alone] = run(machine, [modest]);
      const [bulkAlone] = run(machine, [bulk]);
      const [beside, bulkBeside] = run(machine, [modest, bulk]);
      expect(beside!.p99Ms / alone!.p99Ms).toBeLessThan(3);
      expect(bulkBeside!.count / bulkAlone!.count).toBeGreaterThan(0.4);
    },
  );
});

it('gives a busy client its rate back after the disk has become slow for everybody', () => {
  const machine: Machine = { unitMs: 0.05, syncMs: (now) => (now < 500 ? 5 : 60) };
  const [alone] = run(machine, [BUSY]);
  const [beside] = run(machine, [BUSY, QUIET]);
  expect(beside!.count / alone!.count).toBeGreaterThan(0.85);
});

it.each([
  ['a flood', 2_000, 5],
  ['a busy client that would delay it by 125 ms', 1_000, 80],
])('protects a quiet client from %s', (_, inFlight, p99Ms) => {
  const [quiet] = run(SATURATED_CPU, [{ everyMs: 100 }, { inFlight }]);
  expect(quiet!.p99Ms).toBeLessThan(p99Ms);
});

it('lets low-priority work progress beside a client that saturates the server', () => {
  const [alone] = run(SATURATED_CPU, [BUSY]);
  const [busy, bulk] = run(SATURATED_CPU, [BUSY, { ...BUSY, lowPriority: true }]);
  expect(bulk!.count).toBeGreaterThan(100);
  expect(busy!.count / alone!.count).toBeGreaterThan(0.6);
});
