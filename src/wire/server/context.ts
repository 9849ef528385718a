/**
 * The context that a server gives to its streams and calls, and helpers that distinguish a handler's refusal
 * from a bug.
 */

import type { Metadata } from '@grpc/grpc-js';
import { RingkeepError } from '../../common/errors.ts';
import type { Caller, Hello, ServerIdentity } from '../protocol/index.ts';
import type { ServerLoad } from './admission.ts';
import type { StreamLimits } from './bounds.ts';
import type { KnownSplits } from './known-splits.ts';
import type { Evict, Slot, SlotKind } from './slots.ts';

/** The remote address and metadata of a call, whether it arrived over gRPC or over a framed connection. */
export interface CallOrigin {
  readonly metadata?: Metadata;
  getPeer(): string;
}

/** The state that the streams and calls of one server share. */
export interface ServerContext {
  readonly limits: StreamLimits;
  readonly load: ServerLoad;
  readonly splits: KnownSplits;
  identity(): ServerIdentity;
  /** Authenticates and authorizes a call, like `Guard.admit`. If absent, every caller is admitted. */
  readonly admit?: (call: string, origin: CallOrigin, hello: Hello | null) => Caller | Promise<Caller>;
  /**
   * Counts a long-lived stream or a unary call against the server's limit on concurrent streams or calls.
   * `evict` is called if the server later gives the slot to another caller.
   * @throws RingkeepError SHUTTING_DOWN
   */
  takeSlot(kind: SlotKind, origin: CallOrigin, evict: Evict): Slot;
  /** Records that a connection checks the server's health, so that it is not closed to make room for clients. */
  keepProbe(origin: CallOrigin): void;
}

/**
 * Runs a handler's code and passes any RingkeepError to `refuse`. Any other error is a bug that must end the
 * process. It is rethrown in a later turn of the event loop, because grpc-js would otherwise convert it to a
 * status.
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
 * Authenticates and authorizes a call, and then calls `serve`. That happens synchronously unless a password
 * or token needs an asynchronous check, in which case this function returns true. RingkeepErrors from the
 * check or from `serve` go to `refuse`.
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
