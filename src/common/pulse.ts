/**
 * The one slow timer of a process. An idle process costs what its wake-ups cost, whatever it does in them: so all that has to be
 * done now and then is done in the same one. Pulses fall on the same moments of the clock in all processes, so that messages
 * find their receivers awake. It keeps no process alive, and is gone with its last listener.
 */
import { PULSE_MS } from './limits.ts';

const listeners = new Set<() => void>();
let timer: NodeJS.Timeout | undefined;

/** `leastMs`: a timer that comes a little early must not meet the same moment again. */
function nextPulse(leastMs: number): NodeJS.Timeout {
  const phaseMs = (performance.timeOrigin + performance.now() + leastMs) % PULSE_MS;
  return setTimeout(pulse, leastMs + PULSE_MS - phaseMs).unref();
}

function pulse(): void {
  timer = nextPulse(PULSE_MS / 4);
  for (const each of listeners) each();
}

/** Runs something with every pulse, or every so many, until the function that it returns is called. */
export function onPulse(run: () => void, every = 1): () => void {
  let pulses = 0;
  const listener = (): void => {
    if (++pulses % every === 0) run();
  };
  listeners.add(listener);
  timer ??= nextPulse(0);
  return () => {
    if (!listeners.delete(listener) || listeners.size > 0) return;
    clearTimeout(timer);
    timer = undefined;
  };
}

let onLate: (lateMs: number) => void = () => {};

/** Has `note` told how late each tick of every `Ticker` is. */
export function watchLateness(note: typeof onLate): void {
  onLate = note;
}

/** Ticks quickly while its owner is awake, and with the pulse while it rests. It begins awake. */
export class Ticker {
  readonly #quickMs: number;
  readonly #run: (lateMs: number) => void;
  /** Of the next tick, at the latest. */
  #dueAt = Number.POSITIVE_INFINITY;
  #stop: (() => void) | null = null;
  #isResting = false;

  /** `run` is told how much later than due each tick is. */
  constructor(quickMs: number, run: (lateMs: number) => void) {
    this.#quickMs = quickMs;
    this.#run = run;
    this.#start();
  }

  get isResting(): boolean {
    return this.#isResting;
  }

  /** Takes effect from now on, unless it is stopped. */
  rest(isResting: boolean): void {
    if (isResting === this.#isResting || this.#stop === null) return;
    this.#isResting = isResting;
    this.#stop();
    this.#start();
  }

  stop(): void {
    this.#stop?.();
    this.#stop = null;
  }

  readonly #tick = (): void => {
    this.#run(this.#plan());
  };

  /** Notes when the next tick is due. Returns by how much the last one is overdue. */
  #plan(): number {
    const now = performance.now();
    const lateMs = Math.max(0, now - this.#dueAt);
    this.#dueAt = now + (this.#isResting ? PULSE_MS : this.#quickMs);
    onLate(lateMs);
    return lateMs;
  }

  #start(): void {
    this.#plan();
    const timer = this.#isResting ? undefined : setInterval(this.#tick, this.#quickMs);
    this.#stop = timer === undefined ? onPulse(this.#tick) : () => clearInterval(timer);
  }
}
