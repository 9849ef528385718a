/**
 * A backup target in memory whose requests take virtual time, and may be slow, fail or find it full.
 * INVARIANT: as in S3, a change that has failed, or whose process was killed, may have taken effect or may still do so.
 * INVARIANT: no fault damages or removes a file.
 */
import { setTimeout as delay } from 'node:timers/promises';
import type { Target } from '../../../src/backup/index.ts';
import { RingkeepError } from '../../../src/common/errors.ts';
import { MemoryTarget } from '../../support/doubles/memory-target.ts';
import type { World } from '../world.ts';

/** `flaky` fails some changes, `full` all writes, and `down` all requests. */
export type TargetFault = 'slow' | 'flaky' | 'full' | 'down';

const DELAY_MS_MAX = 6;
const SLOW_MS_MAX = 800;

export class SimTarget {
  /** The files, without delays and faults. */
  readonly store = new MemoryTarget();
  fault: TargetFault | null = null;
  /** Is called after a file was stored or deleted. */
  onChange: (name: string, host: string) => unknown = () => {};
  readonly #world: World;

  constructor(world: World) {
    this.#world = world;
  }

  /** Returns what a disaster at this moment would leave. */
  copy(): MemoryTarget {
    const copy = new MemoryTarget();
    for (const [name, bytes] of this.store.files) copy.files.set(name, bytes);
    return copy;
  }

  /** Opens the target for a process. Once that has ended, its requests fail without any effect. */
  open(host: string, isAlive: () => boolean): Target {
    const { store } = this;
    const request = async <T>(run: () => Promise<T>): Promise<T> => {
      const isSent = isAlive();
      await this.#travel();
      if (!isSent || this.fault === 'down') throw this.#failure('UNAVAILABLE', 'is down');
      return run().finally(() => this.#travel());
    };
    const change = (name: string, bytes: Uint8Array | null): Promise<void> =>
      request(() => this.#change(host, name, bytes));
    return {
      location: store.location,
      put: change,
      get: (name) => request(() => store.get(name)),
      sizeOf: (name) => request(() => store.sizeOf(name)),
      list: (folder) => request(() => store.list(folder)),
      async delete(names) {
        for (const name of names) await change(name, null);
      },
      close() {},
    };
  }

  #travel(): Promise<void> {
    const isSlow = this.#world.chance(this.fault === 'slow' ? 0.2 : 0);
    return delay(this.#world.between(1, isSlow ? SLOW_MS_MAX : DELAY_MS_MAX));
  }

  async #change(host: string, name: string, bytes: Uint8Array | null): Promise<void> {
    const world = this.#world;
    const apply = async (): Promise<void> => {
      world.trace(`${host}: ${bytes === null ? 'deletes' : 'stores'} ${name}`);
      await (bytes === null ? this.store.delete([name]) : this.store.put(name, bytes));
      await this.onChange(name, host);
    };
    if (this.fault === 'full' && bytes !== null) throw this.#failure('DISK_FULL', 'is full');
    if (this.fault !== 'flaky' || world.chance(0.6)) return apply();
    const outcome = world.pick(['lost', 'applied', 'applied late']);
    if (outcome === 'applied') await apply();
    if (outcome === 'applied late') world.schedule(world.between(0, 2 * SLOW_MS_MAX), apply);
    throw this.#failure('UNAVAILABLE', `fails a change that is ${outcome}`);
  }

  #failure(code: 'UNAVAILABLE' | 'DISK_FULL', text: string): RingkeepError {
    this.#world.count(`backup target ${text}`);
    return new RingkeepError(code, `the target ${text}`);
  }
}
