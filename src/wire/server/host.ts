/** What every stream and call is given by its server, and how the refusal of a handler is told from its bug. */

import type { Metadata } from '@grpc/grpc-js';
import { RingkeepError } from '../../common/errors.ts';
import type { Caller, Hello, ServerIdentity } from '../protocol/index.ts';
import type { ServerLoad } from './admission.ts';
import type { StreamLimits } from './bounds.ts';

/** What a call of either transport shows of where it comes from. */
export interface Origin {
  readonly metadata?: Metadata;
  getPeer(): string;
}

/** What the streams and calls of one server share. */
export interface Host {
  readonly limits: StreamLimits;
  readonly load: ServerLoad;
  identity(): ServerIdentity;
  /** As `Guard.admit`; absent: everybody is let in. */
  readonly admit?: (call: string, origin: Origin, hello: Hello | null) => Caller | Promise<Caller>;
  /**
   * Takes a slot for a long-lived stream or a unary call, and returns what gives it back.
   * @throws RingkeepError OVERLOADED, SHUTTING_DOWN
   */
  takeSlot(of: 'streams' | 'calls', origin: Origin): () => void;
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

/**
 * Has `serve` run for a caller who is let in: at once, unless a password or a token takes its time. Returns whether it does.
 * RingkeepErrors, those of `serve` too, go to `refuse`.
 */
export function whenAdmitted(
  { admit }: Pick<Host, 'admit'>,
  knock: Parameters<NonNullable<Host['admit']>>,
  serve: (caller: Caller | undefined) => void,
  refuse: (error: RingkeepError) => void,
): boolean {
  let takesTime = false;
  const thrown = (error: unknown) => () => {
    throw error;
  };
  orRefuse(() => {
    const caller = admit?.(...knock);
    if (!(caller instanceof Promise)) return serve(caller);
    takesTime = true;
    caller.then(
      (found) => orRefuse(() => serve(found), refuse),
      (error: unknown) => orRefuse(thrown(error), refuse),
    );
  }, refuse);
  return takesTime;
}
