/**
 * The state machine of the circuit breaker, with one circuit for each partition. The code is pure:
 * circuit-breaker.ts reports what it observes, sends the probes that are due, and passes the time in.
 *
 *   closed ── `probeFailures` probes in a row fail ──► open ── after `probeIntervalMs` ──► half-open
 *   half-open ── the probe fails ──► open              half-open ── the probe succeeds ──► closed
 *
 * The errors of calls are not counted, because the same codes also report a locked key, another participant
 * of a transaction, or a timeout that was too short. A call without an answer only starts the probes.
 * INVARIANT: only failed probes open a circuit, and only if the partition answered no call while they ran.
 * INVARIANT: only a successful probe closes a circuit, and a partition has at most one probe in flight.
 */

import type { WithDefaults } from '../calls/index.ts';

/** The thresholds of the circuit breaker (docs/reference/circuit-breaker.md). */
export interface CircuitBreakerOptions {
  /** How long a partition may leave all calls unanswered before it is probed, in ms. Defaults to 500. */
  readonly probeAfterMs?: number | undefined;
  /** The timeout of one probe, including its retries, in ms. Defaults to 1,000. */
  readonly probeTimeoutMs?: number | undefined;
  /** The number of consecutive failed probes that opens the circuit. Defaults to 3. */
  readonly probeFailures?: number | undefined;
  /** The pause between the probes of an open circuit, in ms. Defaults to 500. */
  readonly probeIntervalMs?: number | undefined;
}

/**
 * The default thresholds. A circuit opens after 3.5 s without an answer, which is well above the one or two
 * seconds of a failover, and well below the default timeout of a call.
 */
export const CIRCUIT_BREAKER_DEFAULTS: WithDefaults<CircuitBreakerOptions> = {
  probeAfterMs: 500,
  probeTimeoutMs: 1_000,
  probeFailures: 3,
  probeIntervalMs: 500,
};

/**
 * The state of a partition's circuit. Calls are sent while it is `closed`. They are refused while it is
 * `open`, and also while it is `half-open`, which means that a probe is testing the partition.
 */
export type CircuitState = 'closed' | 'open' | 'half-open';

/** How a probe has ended. An `inconclusive` probe timed out on its way, through no fault of the partition. */
export type ProbeResult = 'succeeded' | 'failed' | 'inconclusive';

/** A change of a circuit's state. */
export interface CircuitChange {
  /** The partition that the circuit belongs to. */
  readonly partition: number;
  /** The circuit's new state. */
  readonly state: CircuitState;
  /** The circuit's state before the change. */
  readonly previous: CircuitState;
}

interface Circuit {
  state: CircuitState;
  /** The time at which the next probe is due, in ms. Infinity while a probe is in flight. */
  probeAt: number;
  /** The number of consecutive failed probes. */
  failures: number;
  /** True if the partition has answered a call since the probe in flight was sent. */
  isAnswered: boolean;
}

const PROBE_IN_FLIGHT = Number.POSITIVE_INFINITY;

/** The circuits of one client. Times are monotonic ms. */
export class Circuits {
  readonly #options: WithDefaults<CircuitBreakerOptions>;
  /** The circuits that are not closed, or whose partition owes an answer. All others are closed. */
  readonly #circuits = new Map<number, Circuit>();
  #openCount = 0;

  constructor(options: WithDefaults<CircuitBreakerOptions>) {
    this.#options = options;
  }

  /** True if no probe is in flight or will become due. */
  get isIdle(): boolean {
    return this.#circuits.size === 0;
  }

  /** True if no circuit refuses calls. */
  get areAllClosed(): boolean {
    return this.#openCount === 0;
  }

  /** Returns the state of a partition's circuit. */
  stateOf(partition: number): CircuitState {
    return this.#circuits.get(partition)?.state ?? 'closed';
  }

  /** Records that a call is waiting for the partition. A probe becomes due unless an answer comes first. */
  recordWaiting(partition: number, now: number): void {
    if (this.#circuits.has(partition)) return;
    const probeAt = now + this.#options.probeAfterMs;
    this.#circuits.set(partition, { state: 'closed', probeAt, failures: 0, isAnswered: false });
  }

  /** Records that the partition's leader has answered a call. This does not close an open circuit. */
  recordAnswer(partition: number): void {
    const circuit = this.#circuits.get(partition);
    if (circuit?.state !== 'closed') return;
    if (circuit.probeAt === PROBE_IN_FLIGHT) circuit.isAnswered = true;
    else this.#circuits.delete(partition);
  }

  /** Returns the partitions that must be probed now. */
  dueProbes(now: number): number[] {
    const due: number[] = [];
    for (const [partition, { probeAt }] of this.#circuits) if (now >= probeAt) due.push(partition);
    return due;
  }

  /** Records that a due probe is sent. Returns the resulting change of state, or null. */
  beginProbe(partition: number): CircuitChange | null {
    const circuit = this.#circuits.get(partition)!;
    circuit.probeAt = PROBE_IN_FLIGHT;
    return circuit.state === 'open' ? change(partition, circuit, 'half-open') : null;
  }

  /** Records the result of the probe in flight. Returns the resulting change of state, or null. */
  endProbe(partition: number, result: ProbeResult, now: number): CircuitChange | null {
    const circuit = this.#circuits.get(partition)!;
    const wasClosed = circuit.state === 'closed';
    if (result === 'succeeded' || circuit.isAnswered) {
      this.#circuits.delete(partition);
      if (wasClosed) return null;
      this.#openCount -= 1;
      return change(partition, circuit, 'closed');
    }
    if (result === 'failed') circuit.failures += 1;
    if (circuit.failures < this.#options.probeFailures) {
      circuit.probeAt = now;
      return null;
    }
    if (wasClosed) this.#openCount += 1;
    circuit.probeAt = now + this.#options.probeIntervalMs;
    return change(partition, circuit, 'open');
  }

  /**
   * Returns how long the caller of a refused call should wait, in whole ms and at least 1: until the next
   * probe, or for one `probeIntervalMs` while a probe is in flight.
   */
  retryAfterMs(partition: number, now: number): number {
    const { probeAt } = this.#circuits.get(partition)!;
    return Math.max(1, Math.ceil(Math.min(probeAt - now, this.#options.probeIntervalMs)));
  }
}

function change(partition: number, circuit: Circuit, state: CircuitState): CircuitChange {
  const previous = circuit.state;
  circuit.state = state;
  return { partition, state, previous };
}
