/** What every stream and call is given by its server, and how the refusal of a handler is told from its bug. */
import { RingkeepError } from '../../common/errors.ts';
import type { ServerIdentity } from '../protocol/index.ts';
import type { ServerLoad } from './admission.ts';
import type { StreamLimits } from './bounds.ts';

/** What the streams and calls of one server share. */
export interface Host {
  readonly limits: StreamLimits;
  readonly load: ServerLoad;
  identity(): ServerIdentity;
  /**
   * Takes a slot for a long-lived stream or a unary call, and returns what gives it back.
   * @throws RingkeepError OVERLOADED, SHUTTING_DOWN
   */
  takeSlot(of: 'streams' | 'calls'): () => void;
}

/**
 * Runs a handler's code. RingkeepErrors go to `refuse`; anything else is a bug and must end the process: thrown in a
 * turn of its own, because grpc-js would turn it into a status.
 */
export function orRefuse(run: () => void, refuse: (error: RingkeepError) => void): void {
  try {
    run();
  } catch (error) {
    if (error instanceof RingkeepError) refuse(error);
    else {
      setImmediate(() => {
        throw error;
      });
    }
  }
}
