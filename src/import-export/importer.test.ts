import { Readable } from 'node:stream';
import { describe, expect, it } from 'vitest';
import { decodeValue } from '../client/calls/codec.ts';
import { type ErrorCode, RingkeepError } from '../common/errors.ts';
import type { BadLine } from './bad-line.ts';
import { NO_PROGRESS } from './checkpoint.ts';
import type { Row } from './export-row.ts';
import { openReader } from './formats.ts';
import { Importer, type ImporterOptions } from './importer.ts';
import { type Line, LineSplitter } from './line-splitter.ts';

const { rowOf } = await openReader(Readable.from([]), { key: 'id', codec: 'json' });

/** A store whose writes end when the test says so. */
class SlowStore {
  readonly rows = new Map<string, unknown>();
  readonly open: { readonly key: string; finish(): void; fail(code: ErrorCode): void }[] = [];
  openMax = 0;

  readonly put = ({ key: keyBytes, value: bytes, codec }: Row): Promise<void> =>
    new Promise((resolve, reject) => {
      const key = keyBytes.toString();
      expect(this.open.some((write) => write.key === key)).toBe(false);
      const leave = () => this.open.splice(this.open.indexOf(write), 1);
      const write = {
        key,
        finish: () => {
          leave();
          this.rows.set(key, decodeValue(codec, bytes));
          resolve();
        },
        fail: (code: ErrorCode) => {
          leave();
          reject(new RingkeepError(code, 'refused by the test'));
        },
      };
      this.open.push(write);
      this.openMax = Math.max(this.openMax, this.open.length);
    });
}

async function* lines(text: string, after = 0): AsyncGenerator<Line> {
  const splitter = new LineSplitter(200);
  yield* [...splitter.push(Buffer.from(text, 'utf8'))].filter(({ end }) => end > after);
  yield* splitter.finish();
}

function withCallback(put: (row: Row, ttlMs: number | null) => Promise<unknown>): ImporterOptions['put'] {
  return (row, ttlMs, ended) => void put(row, ttlMs).then(() => ended(), ended);
}

interface Run {
  readonly importer: Importer;
  readonly badLines: BadLine[];
  readonly result: Promise<boolean>;
}

function start(
  text: string | AsyncIterable<Line>,
  store: SlowStore,
  more: Partial<ImporterOptions> = {},
): Run {
  const badLines: BadLine[] = [];
  const importer = new Importer({
    rowOf,
    concurrency: 4,
    errorsMax: 100,
    done: NO_PROGRESS,
    put: withCallback(store.put),
    onBadLine: (line) => badLines.push(line),
    onStopping: () => {},
    ...more,
  });
  const result = importer.run(typeof text === 'string' ? lines(text) : text);
  result.catch(() => {});
  return { importer, badLines, result };
}

/** Lets all work proceed that does not need the store. */
function settle(): Promise<void> {
  return new Promise((resolve) => setImmediate(resolve));
}

/** Finishes open writes, the newest first, until the import has ended. */
async function finishAll(run: Run, store: SlowStore): Promise<boolean> {
  let ended = false;
  const end = () => {
    ended = true;
  };
  run.result.then(end, end);
  while (!ended) {
    store.open.at(-1)?.finish();
    await settle();
  }
  return run.result;
}

function record(id: string, n = 0): string {
  return `${JSON.stringify({ id, n })}\n`;
}

describe('Importer', () => {
  it('imports every record, whatever order the writes end in, within the concurrency', async () => {
    const store = new SlowStore();
    const text = Array.from({ length: 50 }, (_, n) => record(`k${n}`, n)).join('');
    const run = start(text, store);
    expect(await finishAll(run, store)).toBe(true);
    expect(store.rows.size).toBe(50);
    expect(store.rows.get('k49')).toEqual({ id: 'k49', n: 49 });
    expect(store.openMax).toBe(4);
    expect(run.importer.counts).toEqual({ imported: 50, blank: 0, bad: 0 });
    expect(run.importer.position).toMatchObject({ number: 50, end: Buffer.byteLength(text) });
  });

  it('writes the records of one key one after the other, so that the last one wins', async () => {
    const store = new SlowStore();
    const run = start([1, 2, 3].map((n) => record('same', n) + record(`other${n}`)).join(''), store);
    expect(await finishAll(run, store)).toBe(true);
    expect(store.rows.get('same')).toEqual({ id: 'same', n: 3 });
  });

  it('accepts numbers as keys, stores a line byte for byte, and skips blank lines', async () => {
    const store = new SlowStore();
    const stored: string[] = [];
    const put = ({ key, value: bytes }: Row) => {
      stored.push(`${key}=${Buffer.from(bytes).toString('utf8')}`);
      return Promise.resolve();
    };
    const run = start('\n  \n{ "id": 7, "big": 12345678901234567890, "x": 1.0 }\n', store, {
      put: withCallback(put),
    });
    expect(await run.result).toBe(true);
    expect(stored).toEqual(['7={ "id": 7, "big": 12345678901234567890, "x": 1.0 }']);
    expect(run.importer.counts).toEqual({ imported: 1, blank: 2, bad: 0 });
  });

  it('reports bad lines with their numbers and continues', async () => {
    const store = new SlowStore();
    const bad = ['not json', '[1]', '"text"', '{"no":1}', '{"id":null}', '{"id":{}}', 'x'.repeat(300)];
    const run = start(`${record('a')}${bad.join('\n')}\n${record('b')}`, store);
    expect(await finishAll(run, store)).toBe(true);
    expect(run.badLines.map(({ line }) => line)).toEqual([2, 3, 4, 5, 6, 7, 8]);
    expect(run.badLines.at(-1)?.code).toBe('VALUE_TOO_LARGE');
    expect([...store.rows.keys()].sort()).toEqual(['a', 'b']);
    expect(run.importer.position.number).toBe(9);
  });

  it('counts a record that the cluster refuses as invalid as a bad line', async () => {
    const store = new SlowStore();
    const run = start(record('a') + record('b'), store);
    await settle();
    store.open.find(({ key }) => key === 'a')?.fail('VALUE_TOO_LARGE');
    expect(await finishAll(run, store)).toBe(true);
    expect(run.badLines).toEqual([{ line: 1, code: 'VALUE_TOO_LARGE', message: 'refused by the test' }]);
    expect(run.importer.counts).toEqual({ imported: 1, blank: 0, bad: 1 });
  });

  it('stops after too many bad lines, and counts the tolerated ones as done', async () => {
    const store = new SlowStore();
    const run = start(`${record('a')}bad\nbad\nbad\n${record('b')}`, store, { errorsMax: 2 });
    await expect(finishAll(run, store)).rejects.toMatchObject({ code: 'INVALID_ARGUMENT' });
    expect(run.importer.position.number).toBe(3);
    expect(store.rows.has('b')).toBe(false);
  });

  it('stops at the first error that the line did not cause, and never advances past that line', async () => {
    const store = new SlowStore();
    const text = Array.from({ length: 20 }, (_, n) => record(`k${n}`)).join('');
    const run = start(text, store);
    await settle();
    expect(store.open).toHaveLength(4);
    store.open.find(({ key }) => key === 'k1')?.fail('DEADLINE_EXCEEDED');
    await expect(finishAll(run, store)).rejects.toMatchObject({ code: 'DEADLINE_EXCEEDED' });
    expect(run.importer.position.number).toBe(1);
    expect([...store.rows.keys()].sort()).toEqual(['k0', 'k2', 'k3']);
  });

  it('finishes the open writes when it is stopped, and a resumed run imports all remaining records', async () => {
    const store = new SlowStore();
    const text = Array.from({ length: 20 }, (_, n) => record(`k${n}`, n)).join('');
    const first = start(text, store);
    await settle();
    store.open.find(({ key }) => key === 'k0')?.finish();
    store.open.find(({ key }) => key === 'k2')?.finish();
    await settle();
    first.importer.stop();
    expect(await finishAll(first, store)).toBe(false);
    const { position } = first.importer;
    expect(position.number).toBe(6);
    const second = start(lines(text, position.end), store, { done: first.importer.done });
    expect(await finishAll(second, store)).toBe(true);
    expect(second.importer.counts.imported).toBe(14);
    expect(store.rows.size).toBe(20);
    expect(second.importer.position).toMatchObject({ number: 20, end: Buffer.byteLength(text) });
  });

  it('resumes with the bad lines of the previous run, each counted exactly once', async () => {
    const store = new SlowStore();
    const text = `bad\n${record('a')}${record('b')}bad\n${record('c')}bad\n`;
    const first = start(text, store, { concurrency: 2 });
    await settle();
    store.open.find(({ key }) => key === 'b')?.finish();
    await settle();
    // The bad lines 4 and 6 were met, but line 2 before them is not done.
    expect(first.importer.counts.bad).toBe(3);
    first.importer.abort(new Error('ENOSPC'));
    store.open.find(({ key }) => key === 'a')?.fail('DEADLINE_EXCEEDED');
    await expect(finishAll(first, store)).rejects.toThrow('ENOSPC');
    const { done } = first.importer;
    expect(done).toMatchObject({ number: 1, bad: 1, badLines: [{ line: 1, code: 'INVALID_ARGUMENT' }] });
    const second = start(lines(text, done.end), store, { done, errorsMax: 2 });
    await expect(finishAll(second, store)).rejects.toThrow(/more than 2 bad lines, the last one is line 6/);
    expect(second.importer.counts.bad).toBe(3);
    expect(second.importer.done).toMatchObject({ number: 5, bad: 2 });
    expect(second.importer.done.badLines.map(({ line }) => line)).toEqual([1, 4]);
  });

  it('ends a wait for input when it is told to stop', async () => {
    const store = new SlowStore();
    let close: () => void = () => {};
    const closed = new Promise<never>((_, reject) => {
      close = () => reject(new Error('premature close'));
    });
    async function* forever(): AsyncGenerator<Line> {
      yield* lines(record('a'));
      await closed;
    }
    const run = start(forever(), store, { onStopping: () => close() });
    await settle();
    store.open[0]?.finish();
    await settle();
    run.importer.stop();
    expect(await run.result).toBe(false);
    expect(run.importer.position.number).toBe(1);
  });

  it('fails with the abort reason after the open writes have ended', async () => {
    const store = new SlowStore();
    const run = start(record('a') + record('b'), store, { concurrency: 1 });
    await settle();
    run.importer.abort(new Error('ENOSPC'));
    await expect(finishAll(run, store)).rejects.toThrow('ENOSPC');
    expect([...store.rows.keys()]).toEqual(['a']);
  });

  it('fails when the input cannot be read, after the open writes have ended', async () => {
    const store = new SlowStore();
    async function* broken(): AsyncGenerator<Line> {
      yield* lines(record('a'));
      throw new Error('EIO');
    }
    const run = start(broken(), store);
    await expect(finishAll(run, store)).rejects.toThrow('EIO');
    expect(store.rows.has('a')).toBe(true);
  });
});

it('reads at most 32 MiB beyond a write that is not finished, whose line keeps its chunk in memory', async () => {
  const store = new SlowStore();
  let read = 0;
  async function* sparse(): AsyncGenerator<Line> {
    for (; read < 100; read++)
      yield {
        number: read + 1,
        bytes: Buffer.from(`{"id":${read}}`),
        end: (read + 1) * 2 ** 20,
        checksum: 0,
      };
  }
  const run = start(sparse(), store, { concurrency: 4_096 });
  await settle();
  expect([store.open.length, read]).toEqual([32, 32]);
  expect(await finishAll(run, store)).toBe(true);
  expect(store.rows.size).toBe(100);
});
