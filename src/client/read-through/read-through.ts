/**
 * Runs the `getOrLoad` calls of one client. A call gets its key, and after a miss joins the key's shared load
 * (joined-load.ts) until that has a result, or the call's own timeout or signal ends the wait.
 * INVARIANT: each call decodes its own copy of the value, so a miss returns the same as a hit.
 */

import { AsyncResource } from 'node:async_hooks';
import { detached, toLatin1 } from '../../common/bytes/bytes.ts';
import { ownerOf } from '../../common/cluster/partition-map.ts';
import { RingkeepError } from '../../common/errors.ts';
import { decodeValue, encodeKey, invalid, type Key, type ReadOptions, timeoutOf } from '../calls/index.ts';
import { CallDeadline, type KeyspaceContext } from '../context/index.ts';
import { AbortListeners, warnOnce } from '../engine/index.ts';
import { JoinedLoad, type Waiter } from './joined-load.ts';
import type { Encoded } from './load-attempt.ts';
import { LoaderScope } from './loader-scope.ts';
import { type Loader, type LoadOptions, splitArguments } from './options.ts';
import { StepQueue } from './step-queue.ts';

/** Ends a waiting call with an error. */
type Stop = (code: 'CANCELLED' | 'CLOSED' | 'DEADLINE_EXCEEDED') => void;

interface Call extends Pick<Waiter, 'context' | 'settings' | 'calledAt' | 'parent'> {
  readonly key: Uint8Array;
  /** The keyspace and the key, as one string. */
  readonly name: string;
  readonly options: ReadOptions;
}

/** The calls for one key whose first get is pending. In a burst, a whole load can pass meanwhile. */
interface FirstGets {
  count: number;
  /** A load has found the record missing for the calls up to this time, in ms on the monotonic clock. */
  missingAsOf: number;
}

/** A call in a suspected cycle waits for this share of the load's remaining time, so that its error precedes the timeout. */
const CYCLE_WAIT_SHARE = 0.9;

const AWAITED: Readonly<Record<JoinedLoad['phase'], string>> = {
  reading: 'the cluster',
  polling: 'the loader of another client; raise timeoutMs if loading takes this long',
  loading: 'the loader; raise timeoutMs if loading takes this long',
  storing: 'the cluster to store the value',
};

function cycleError(): RingkeepError {
  return invalid(
    'getOrLoad seems to wait for itself: the loader of its key has led to this call, and has not ended',
  );
}

function stopError(code: Parameters<Stop>[0], call: Call, { phase, mayStore }: JoinedLoad): RingkeepError {
  const outcome = mayStore ? 'unknown' : 'not_applied';
  if (code === 'CLOSED') return new RingkeepError(code, 'the client was closed', outcome);
  if (code === 'CANCELLED')
    return new RingkeepError(code, 'aborted by the caller', outcome, { cause: call.options.signal?.reason });
  return new RingkeepError(code, `getOrLoad timed out waiting for ${AWAITED[phase]}`, outcome);
}

/** The loads of one client. */
export class ReadThrough {
  /** The loads in progress, by keyspace and key. */
  readonly #loads = new Map<string, JoinedLoad>();
  readonly #firstGets = new Map<string, FirstGets>();
  /** The queue of each partition. */
  readonly #steps: StepQueue[] = [];
  readonly #scope = new LoaderScope<JoinedLoad>();
  readonly #stops = new Set<Stop>();
  readonly #aborts = new AbortListeners<Stop>((stop) => stop('CANCELLED'));

  /** True if the caller is a part of a running loader of this client. */
  get isInsideLoader(): boolean {
    return Boolean(this.#scope.current?.owner);
  }

  /** Implements `Keyspace.getOrLoad`. It reads through `keyspace`, which may have a near cache. */
  async getOrLoad<T>(
    context: KeyspaceContext,
    keyspace: { get(key: Key, options: ReadOptions): Promise<T | undefined> },
    given: Key,
    load: Loader<T | undefined>,
    loadOptions: LoadOptions,
  ): Promise<T | undefined> {
    const [settings, options] = splitArguments(context, load, loadOptions);
    const key = detached(encodeKey(given));
    const call = {
      context,
      settings,
      key,
      name: `${context.name.length}:${context.name}${toLatin1(key)}`,
      options,
      calledAt: performance.now(),
      parent: this.#scope.current,
    };
    const deadline = new CallDeadline(options, timeoutOf(context, options));
    const gets = this.#firstGets.get(call.name) ?? { count: 0, missingAsOf: -1 };
    if (gets.count++ === 0) this.#firstGets.set(call.name, gets);
    try {
      const cached = await keyspace.get(key, options);
      if (cached !== undefined) return cached;
    } finally {
      if (--gets.count === 0) this.#firstGets.delete(call.name);
    }
    deadline.throwIfAborted();
    if (call.calledAt <= gets.missingAsOf) return undefined;
    const result = await this.#join(call);
    if (result === null) return undefined;
    if (options.session !== undefined) {
      // A shared load uses the default session. This get makes the call's own session see the value too.
      const { nextOptions } =
        options.timeoutMs === undefined ? new CallDeadline(options, context.requestTimeoutMs) : deadline;
      await keyspace.get(key, { ...nextOptions, read: 'linearizable' });
    }
    return decodeValue(result.codec, Buffer.from(result.value)) as T;
  }

  /** Rejects all waiting calls with CLOSED, which aborts their loaders. */
  destroy(): void {
    for (const stop of this.#stops) stop('CLOSED');
  }

  #join(call: Call): Promise<Encoded | null> {
    const { context, key, name, parent } = call;
    const running = this.#loads.get(name);
    if (parent?.owner && running?.dependsOn(parent.owner)) return this.#waitInCycle(call, running);
    if (running !== undefined) return this.#wait(call, running);
    const partition = ownerOf(key, context.cluster);
    this.#steps[partition] ??= new StepQueue();
    const load = new JoinedLoad(context, key, this.#steps[partition], this.#scope);
    this.#loads.set(name, load);
    const result = this.#wait(call, load);
    const onMissing = (asOf: number): void => {
      const gets = this.#firstGets.get(name);
      if (gets !== undefined) gets.missingAsOf = asOf;
    };
    void context.calls.track(load.run(onMissing, () => this.#loads.delete(name)));
    return result;
  }

  /** A timer or a pool's next job inherits the context of a loader that does not await it, so only time can prove a cycle. */
  #waitInCycle(call: Call, load: JoinedLoad): Promise<Encoded | null> {
    warnOnce(
      call.context,
      'a loader of getOrLoad has led to a call for its own key. If it awaits that call, both fail shortly before their timeout',
    );
    return this.#wait(call, load, performance.now() + CYCLE_WAIT_SHARE * load.remainingMs);
  }

  #wait(call: Call, load: JoinedLoad, cycleAt: number = Infinity): Promise<Encoded | null> {
    const { context, calledAt, options } = call;
    const { signal, timeoutMs } = options;
    const missedAt = performance.now();
    // As for other calls, only an explicit timeout includes the time in the client's queues during a burst.
    const endsAt = (): number =>
      timeoutMs === undefined
        ? Math.max(missedAt, load.timedFrom) + context.requestTimeoutMs
        : calledAt + timeoutMs;
    let waiter: Waiter;
    const result = new Promise<Encoded | null>((resolve, reject) => {
      waiter = { ...call, resource: new AsyncResource('RingkeepLoader'), endsAt, resolve, reject };
      load.add(waiter);
    });
    const stop: Stop = (code) => load.fail(waiter, stopError(code, call, load));
    let timer: NodeJS.Timeout | undefined;
    const checkTime = (): void => {
      const isInCycle = cycleAt <= endsAt() && Boolean(call.parent?.owner);
      const remainingMs = Math.ceil((isInCycle ? cycleAt : endsAt()) - performance.now());
      if (remainingMs > 0) timer = setTimeout(checkTime, remainingMs);
      else if (!isInCycle) stop('DEADLINE_EXCEEDED');
      else load.fail(waiter, cycleError());
    };
    checkTime();
    this.#stops.add(stop);
    if (signal !== undefined) this.#aborts.add(signal, stop);
    return result.finally(() => {
      clearTimeout(timer);
      this.#stops.delete(stop);
      if (signal !== undefined) this.#aborts.remove(signal, stop);
    });
  }
}
