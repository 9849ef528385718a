/** What every stream and call is given by its server, and how the refusal of a handler is told from its bug. */

import type { Metadata } from '@grpc/grpc-js';
import { RingkeepError } from '../../common/errors.ts';
import type { Caller, Hello, ServerIdentity } from '../protocol/index.ts';
import type { ServerLoad } from './admission.ts';
import type { StreamLimits } from './bounds.ts';

/** What a call of either transport shows of where it comes from. */
export interface CallOrigin {
  readonly metadata?: Metadata;
  getPeer(): string;
}

/** What the streams and calls of one server share. */
export interface ServerContext {
  readonly limits: StreamLimits;
  readonly load: ServerLoad;
  identity(): ServerIdentity;
  /** As `Guard.admit`; absent: everybody is let in. */
  readonly admit?: (call: string, origin: CallOrigin, hello: Hello | null) => Caller | Promise<Caller>;
  /**
   * Takes a slot for a long-lived stream or a unary call, and returns what gives it back.
   * @throws RingkeepError OVERLOADED, SHUTTING_DOWN
   */
  takeSlot(kind: 'streams' | 'calls', origin: CallOrigin): () => void;
}

/**
 * Runs a handler's code. RingkeepErrors go to `refuse`; anything else is a bug and must end the process: thrown in a
 * turn of its own, because grpc-js would turn it into a status.
 */
export function runOrRefuse(run: () => void, refuse: (error: RingkeepError) => void): void {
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
  { admit }: Pick<ServerContext, 'admit'>,
  admitArgs: Parameters<NonNullable<ServerContext['admit']>>,
  serve: (caller: Caller | undefined) => void,
  refuse: (error: RingkeepError) => void,
): boolean {
  let isAsync = false;
  const rethrow = (error: unknown) => () => {
    throw error;
  };
  runOrRefuse(() => {
    const caller = admit?.(...admitArgs);
    if (!(caller instanceof Promise)) return serve(caller);
    isAsync = true;
    caller.then(
      (found) => runOrRefuse(() => serve(found), refuse),
      (error: unknown) => runOrRefuse(rethrow(error), refuse),
    );
  }, refuse);
  return isAsync;
}
