/**
 * Spreads a burst of new connections over turns of the event loop. A connection sends its first bytes only in a turn after
 * the one that opened it. If a process opened thousands at once, they would be silent for seconds, a secure server would close
 * them to make room, and the process would open them all again.
 * INVARIANT: a connection waits only for turns of this process, never for another connection's progress.
 */
import { setImmediate } from 'node:timers';

/** The number of connections that a process opens in one turn. */
export const TURN_DIALS_MAX = 32;

const waiting = new Set<() => void>();
let dials = 0;

/** Calls `dial` now, or in a later turn if this one has opened enough connections. Returns a function that cancels the wait. */
export function dialInTurn(dial: () => void): (() => void) | undefined {
  if (dials >= TURN_DIALS_MAX) {
    waiting.add(dial);
    return () => void waiting.delete(dial);
  }
  if (dials++ === 0) setImmediate(startTurn);
  dial();
  return undefined;
}

function startTurn(): void {
  dials = 0;
  for (const dial of waiting) {
    if (dials >= TURN_DIALS_MAX) return;
    waiting.delete(dial);
    dialInTurn(dial);
  }
}
