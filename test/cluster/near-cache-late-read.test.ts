/** The near cache against real nodes, when a write is decided while a get of the same key waits for the store. */
import { expect, it, onTestFinished, vi } from 'vitest';
import { connect } from '../../src/client/index.ts';
import { LevelStore } from '../../src/node/store/index.ts';
import { openCluster } from '../support/cluster.ts';
import { eventually } from '../support/wait.ts';

const KEY = 'contested-page';
/** Longer than the test, so that only the watch can invalidate an entry. */
const MAX_STALENESS_MS = 600_000;

/** Observes the store reads of `KEY` on all nodes, and can delay the result of one. */
class StoreProbe {
  reads = 0;
  #onRead: ((deliver: () => void) => void) | null = null;

  constructor() {
    const { get } = LevelStore.prototype;
    const probe = this;
    const spy = vi.spyOn(LevelStore.prototype, 'get');
    spy.mockImplementation(function (this: LevelStore, key, done) {
      if (!Buffer.from(key).includes(KEY)) return get.call(this, key, done);
      get.call(this, key, (error, value) => probe.#finished(() => done(error, value)));
    });
    onTestFinished(() => spy.mockRestore());
  }

  /** Resolves once the store has performed the next read, with a function that delivers its result to the node. */
  holdNextRead(): Promise<() => void> {
    return new Promise((resolve) => {
      this.#onRead = resolve;
    });
  }

  #finished(deliver: () => void): void {
    const onRead = this.#onRead;
    this.#onRead = null;
    this.reads += 1;
    if (onRead === null) deliver();
    else onRead(deliver);
  }
}

it.each([
  { write: 'overwrites the key', before: 'old', after: 'new' },
  { write: 'creates the key', before: undefined, after: 'new' },
  { write: 'deletes the key', before: 'old', after: undefined },
])('does not keep the result of a late read after a write that $write', async ({ before, after }) => {
  const probe = new StoreProbe();
  const cluster = await openCluster({ partitions: 1, storage: 'disk' });
  const [writer, reader] = [connect(cluster.url), connect(cluster.url)];
  try {
    const direct = writer.keyspace<string>('pages');
    const cached = reader.keyspace<string>('pages', { cache: { maxStalenessMs: MAX_STALENESS_MS } });
    if (before !== undefined) await direct.put(KEY, before);
    // A recent write is served from memory until the store has applied it.
    await eventually('a get that reads the store', async (missing) => {
      await direct.get(KEY);
      return probe.reads > 0 ? true : missing('none');
    });
    await eventually('a cache hit', async (missing) => {
      await cached.get('marker');
      return cached.cacheFigures!.hits > 0 ? true : missing('none');
    });

    const held = probe.holdNextRead();
    const lateGet = cached.get(KEY);
    const deliver = await held;
    await (after === undefined ? direct.delete(KEY) : direct.put(KEY, after));
    deliver();
    // The get overlaps the write, so either result is linearizable.
    expect([before, after]).toContain(await lateGet);

    // The watch reports writes in log order: once the cache shows the marker, it knows of the write before it.
    await direct.put('marker', 'written');
    await eventually('the marker', async (missing) =>
      (await cached.get('marker')) === 'written' ? true : missing('absent'),
    );
    expect(await cached.get(KEY)).toBe(after);
  } finally {
    await Promise.all([writer.close(), reader.close()]);
  }
});
