/**
 * The one slow timer of a process. An idle process costs what its wake-ups cost, whatever it does in them: so all that has to be
 * done now and then is done in the same one. Pulses fall on the same moments of the clock in all processes, so that messages
 * find their receivers awake. It keeps no process alive, and is gone with its last listener.
 */
import { SLOW_TICK_MS } from './limits.ts';

const listeners = new Set<() => void>();
let timer: NodeJS.Timeout | undefined;

/** `leastMs`: a timer that comes a little early must not meet the same moment again. */
function scheduleSlowTick(minDelayMs: number): NodeJS.Timeout {
  const phaseMs = (performance.timeOrigin + performance.now() + minDelayMs) % SLOW_TICK_MS;
  return setTimeout(fireSlowTick, minDelayMs + SLOW_TICK_MS - phaseMs).unref();
}

function fireSlowTick(): void {
  timer = scheduleSlowTick(SLOW_TICK_MS / 4);
  for (const each of listeners) each();
}

/** Runs something with every pulse, or every so many, until the function that it returns is called. */
export function onSlowTick(run: () => void, every = 1): () => void {
  let ticks = 0;
  const listener = (): void => {
    if (++ticks % every === 0) run();
  };
  listeners.add(listener);
  timer ??= scheduleSlowTick(0);
  return () => {
    if (!listeners.delete(listener) || listeners.size > 0) return;
    clearTimeout(timer);
    timer = undefined;
  };
}

let onLate: (lateMs: number) => void = () => {};

/** Has `note` told how late each tick of every `Ticker` is. */
export function watchLateness(callback: typeof onLate): void {
  onLate = callback;
}

/** Ticks quickly while its owner is awake, and with the pulse while it rests. It begins awake. */
export class Ticker {
  readonly #fastMs: number;
  readonly #run: (lateMs: number) => void;
  /** Of the next tick, at the latest. */
  #dueAt = Number.POSITIVE_INFINITY;
  #stop: (() => void) | null = null;
  #isQuiescent = false;

  /** `run` is told how much later than due each tick is. */
  constructor(fastMs: number, run: (lateMs: number) => void) {
    this.#fastMs = fastMs;
    this.#run = run;
    this.#start();
  }

  get isQuiescent(): boolean {
    return this.#isQuiescent;
  }

  /** Takes effect from now on, unless it is stopped. */
  setQuiescent(isQuiescent: boolean): void {
    if (isQuiescent === this.#isQuiescent || this.#stop === null) return;
    this.#isQuiescent = isQuiescent;
    this.#stop();
    this.#start();
  }

  stop(): void {
    this.#stop?.();
    this.#stop = null;
  }

  readonly #tick = (): void => {
    this.#run(this.#updateDueTime());
  };

  /** Notes when the next tick is due. Returns by how much the last one is overdue. */
  #updateDueTime(): number {
    const now = performance.now();
    const lateMs = Math.max(0, now - this.#dueAt);
    this.#dueAt = now + (this.#isQuiescent ? SLOW_TICK_MS : this.#fastMs);
    onLate(lateMs);
    return lateMs;
  }

  #start(): void {
    this.#updateDueTime();
    const timer = this.#isQuiescent ? undefined : setInterval(this.#tick, this.#fastMs);
    this.#stop = timer === undefined ? onSlowTick(this.#tick) : () => clearInterval(timer);
  }
}
