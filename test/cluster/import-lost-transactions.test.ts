/** Loses writes in a real promotion, and imports them into the new primary while it is in use. */
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { StatementSync } from 'node:sqlite';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import type { RingkeepClient } from '../../src/client/index.ts';
import { RingkeepError } from '../../src/common/errors.ts';
import { BATCH_OPERATIONS_MAX } from '../../src/common/limits.ts';
import { lostLine } from '../../src/import-export/export-row.ts';
import { saveLostWrites } from '../../src/import-export/lost-file.ts';
import { Receipts } from '../../src/import-export/lost-target.ts';
import type { ImportSummary } from '../../src/import-export/run.ts';
import { promote, rejoin } from '../../src/link/index.ts';
import type { CommandResult } from '../support/command.ts';
import { runInProcess } from '../support/in-process-command.ts';
import { signal, startPair } from '../support/linked-pair.ts';
import { temporaryFolder } from '../support/temporary-folder.ts';
import { soon } from '../support/wait.ts';

type Work = (db: RingkeepClient) => Promise<unknown>;

interface Drill {
  readonly us: RingkeepClient;
  readonly lines: string[];
  readonly file: string;
  run(lines?: readonly string[], ...flags: string[]): Promise<CommandResult>;
  /** Imports, and resolves with the number of transactions that were left out for each cause. */
  causes(lines?: readonly string[], ...flags: string[]): Promise<Record<string, number>>;
}

/** Runs `copied` on a primary, and then `lost` after its link has stopped. Promotes the standby, and saves the lost writes. */
async function lose(lost: Work, copied: Work = async () => {}): Promise<Drill> {
  const { pair, eu, us, clusters } = await startPair();
  await copied(eu);
  await (await pair.follow())();
  await lost(eu);
  await promote(pair.us, { signal });
  const folder = temporaryFolder();
  const file = join(folder, 'lost.jsonl');
  const giveUp = (reason: string): Promise<void> => Promise.reject(new Error(reason));
  await rejoin(pair.eu, pair.us, {
    save: async (all) => void (await saveLostWrites(file, all)),
    giveUp,
    signal,
  });
  const saved = readFileSync(file, 'utf8').trimEnd().split('\n');
  const run: Drill['run'] = (lines = saved, ...flags) => {
    writeFileSync(file, lines.join('\n'));
    return runInProcess('import', file, '--url', clusters[1].url, ...flags);
  };
  const causes: Drill['causes'] = async (lines, ...flags) => {
    const { leftOut } = JSON.parse((await run(lines, '--json', ...flags)).stdout) as ImportSummary;
    return Object.fromEntries(leftOut!.map(({ cause, transactions }) => [cause, transactions]));
  };
  return { us, lines: saved, file, run, causes };
}

/** Rewrites lost writes as the format without transactions has them. */
function toFormat4(lines: readonly string[]): string[] {
  return lines.map((line) => {
    const { transaction: _, $ringkeep, ...row } = JSON.parse(line);
    const { codec, expiresAt, bytes } = $ringkeep;
    return JSON.stringify({ ...row, $ringkeep: { format: 4, codec, expiresAt, bytes } });
  });
}

const putAll = (db: RingkeepClient, keys: readonly string[], value: unknown, idempotencyKey?: string) =>
  db.transact(
    keys.map((key) => ({ type: 'put', key, value })),
    { idempotencyKey },
  );

async function payAll(db: RingkeepClient): Promise<void> {
  const queue = db.queue<number>('pay');
  const worker = queue.consume((message) => message.complete((tx) => tx.increment('paid', message.value)));
  await soon(async () => expect(Object.values(await queue.stats()).filter(Boolean)).toEqual([]));
  await worker.close();
}

const order: Work = (db) =>
  db.transaction(
    async (tx) => {
      tx.put('order', 'new');
      tx.queue('ship').send(1);
    },
    { idempotencyKey: 'order' },
  );

describe('transactions with queues', () => {
  const losePayment = (): Promise<Drill> =>
    lose(
      async (eu) => {
        await eu.increment('paid', 1);
        await payAll(eu);
        await eu.transact([
          { type: 'increment', key: 'paid', delta: 100 },
          { type: 'put', key: 'note', value: 1 },
        ]);
        await eu.put('note', 2);
        await eu.put('other', 1);
        await order(eu);
      },
      (eu) => eu.queue('pay').send(10),
    );

  it('are left out with all that follows them, so a payment counts once and a retry takes effect', async () => {
    const { us, run, file, lines } = await losePayment();
    const { status, stdout } = await run();
    expect(status).toBe(1);
    expect(stdout).toMatch(
      /imported 2 records.*changed queues.*\n {2}2 transactions \(lines \d+, \d+\): they overwrote/s,
    );
    expect(readFileSync(`${file}.rejected`, 'utf8').trimEnd().split('\n')).toHaveLength(lines.length - 2);
    await payAll(us);
    expect(await us.getMany(['paid', 'note', 'other', 'order'])).toEqual([11, undefined, 1, undefined]);
    await order(us);
    expect([await us.get('order'), (await us.queue('ship').stats()).ready]).toEqual(['new', 1]);
  });

  it('keep their effect if the new primary has repeated them before the import', async () => {
    const { us, causes } = await losePayment();
    await payAll(us);
    expect(await causes()).toMatchObject({ changed: 1, dependent: 2 });
    expect(await us.get('paid')).toBe(10);
  });

  it('neither count twice nor suppress a retry in a file of format 4', async () => {
    const { us, run, lines } = await losePayment();
    expect((await run(toFormat4(lines))).stderr).toMatch(
      /counters are left out.*idempotency keys are left out/s,
    );
    await payAll(us);
    await order(us);
    expect(await us.getMany(['paid', 'other'])).toEqual([10, 1]);
    expect((await us.queue('ship').stats()).ready).toBe(1);
  });
});

describe('leases', () => {
  const ttlMs = 300_000;

  it('are not revived, while other values keep their lost expiry', async () => {
    const { us, causes } = await lose(
      async (eu) => {
        await eu.lease('taken', 'first', { ttlMs });
        await eu.expire('taken', ttlMs);
        await eu.expire('renewed', ttlMs);
        await eu.lock('lock');
        await eu.put('session', 1, { ttlMs });
        await eu.increment('rate');
        await eu.expire('rate', ttlMs);
        for (const key of ['kept', 'gone']) await eu.expire(key, 10 * ttlMs);
        await eu.delete('ended');
      },
      async (eu) => {
        for (const key of ['renewed', 'kept', 'gone', 'ended'])
          await eu.put(key, 'first', { ttlMs: 100_000 });
      },
    );
    await us.delete('gone');
    const before = await us.getEntry('renewed');
    expect(await causes()).toEqual({ lease: 4, changed: 1 });
    expect(await us.getEntry('renewed')).toEqual(before);
    expect(await us.getMany(['taken', 'gone', 'ended', 'session'])).toEqual([
      undefined,
      undefined,
      undefined,
      1,
    ]);
    expect(await us.tryLock('lock')).not.toBeNull();
    expect((await us.getEntry('rate'))!.expiresAt).toBeGreaterThan(Date.now());
    expect((await us.getEntry('kept'))!.expiresAt).toBeGreaterThan(Date.now() + ttlMs);
  });

  it.each([5, 4])('of new holders survive the lost writes of their keys, in format %i', async (format) => {
    const keys = ['released', 'renewed', 'taken'];
    const { us, run, lines } = await lose(
      async (eu) => {
        await eu.delete('released');
        await eu.expire('renewed', ttlMs);
        await (await eu.lease('taken', 'same', { ttlMs })).release();
      },
      (eu) => Promise.all(['released', 'renewed'].map((key) => eu.put(key, 'same', { ttlMs }))),
    );
    await us.deleteMany(keys);
    const leases = await Promise.all(keys.map((key) => us.lease(key, 'same', { ttlMs })));
    expect((await run(format === 4 ? toFormat4(lines) : lines)).stdout).toMatch(
      /imported 0 records.*, 4 .*left out/,
    );
    expect(await Promise.all(leases.map((lease) => lease.release()))).toEqual([true, true, true]);
  });
});

describe('idempotency keys', () => {
  it('are imported with their transactions, unless a program has repeated those', async () => {
    const add = (db: RingkeepClient, key: string) =>
      db.transaction(async (tx) => tx.put(key, ((await tx.get<number>(key)) ?? 0) + 1), {
        idempotencyKey: key,
      });
    const { us, causes } = await lose(async (eu) => {
      await eu.put('early', 10);
      await add(eu, 'early');
      await add(eu, 'late');
    });
    await add(us, 'early');
    expect(await causes()).toEqual({ changed: 1, repeated: 1 });
    await add(us, 'late');
    expect(await us.getMany(['early', 'late'])).toEqual([1, 1]);
  });

  it('of plain writes neither count twice nor undo what has followed a retry', async () => {
    const writeAll = async (db: RingkeepClient, suffix: string): Promise<void> => {
      await db.increment(`count:${suffix}`, 10, { idempotencyKey: 'count' });
      await db.put(`value:${suffix}`, 'first', { idempotencyKey: 'value' });
    };
    const { us, lines, causes } = await lose(async (eu) => {
      for (const suffix of ['early', 'late']) await writeAll(eu, suffix);
    });
    expect(lines).toHaveLength(4);
    await writeAll(us, 'early');
    await us.put('value:early', 'second');
    expect(await causes()).toEqual({ retry: 2, changed: 1 });
    expect(await us.getMany(['value:early', 'value:late'])).toEqual(['second', 'first']);
    await writeAll(us, 'late');
    expect(await us.getMany(['count:early', 'count:late'])).toEqual([10, 10]);
  });
});

describe('documents', () => {
  const indexes = { email: { on: 'email', unique: true }, age: { on: 'age' } };
  const usersOf = (db: RingkeepClient) => db.collection('users', { indexes });
  const loseUsers = (): Promise<Drill> =>
    lose(
      async (eu) => {
        for (const name of ['kept', 'deleted', 'new', 'taken'])
          await usersOf(eu).put(name, { email: name, age: 2 });
      },
      async (eu) => {
        for (const name of ['kept', 'deleted']) await usersOf(eu).put(name, { email: name, age: 1 });
      },
    );

  it('are imported only where their indexes stay right', async () => {
    const { us, causes } = await loseUsers();
    const users = usersOf(us);
    await users.delete('deleted');
    await users.put('other', { email: 'taken', age: 3 });
    expect(await causes(undefined, '--overwrite')).toEqual({ indexes: 1, changed: 1 });
    expect([await users.get('kept'), await users.get('new')]).toMatchObject([{ age: 2 }, { age: 2 }]);
    expect(await users.verify()).toMatchObject({ ok: true, documents: 3 });
  });

  it('are left out if their collection has got another index', async () => {
    const { us, causes } = await loseUsers();
    const users = us.collection('users', { indexes: { ...indexes, years: { on: 'age' } } });
    await users.buildIndexes();
    expect(await causes()).toEqual({ indexes: 4 });
    expect(await users.verify()).toMatchObject({ ok: true, documents: 2 });
  });
});

describe('an edited file', () => {
  const loseChain = (): Promise<Drill> =>
    lose(async (eu) => {
      await putAll(eu, ['a', 'b'], 1, 'first');
      await putAll(eu, ['b', 'c'], 2);
      await eu.batch(['{t}1', '{t}2'].map((key) => ({ type: 'put', key, value: 3 })));
      await eu.keyspace('other').put('d', 4);
      await eu.transact([
        { type: 'put', key: 'e', value: 5 },
        { type: 'put', keyspace: 'other', key: 'e', value: 5 },
      ]);
    });
  const without = (lines: readonly string[], text: string): string[] =>
    lines.filter((line) => !line.includes(text));

  it('loses the transactions that lack a line, until the original is imported', async () => {
    const { us, lines, causes, run } = await loseChain();
    const damaged = lines.map((line) =>
      line.includes('{t}2') ? line.replace('"value":3', '"value":4') : line,
    );
    expect(await causes(without(damaged, '"key":"a"'))).toEqual({ incomplete: 2, dependent: 1 });
    const keys = ['a', 'b', 'c', '{t}1', '{t}2', 'e'];
    expect(await us.getMany(keys)).toEqual([...Array(5).fill(undefined), 5]);
    expect(await run(damaged)).toMatchObject({
      status: 1,
      stderr: expect.stringContaining('fails its checksum'),
    });
    expect(await causes([...lines, ...lines])).toEqual({});
    expect(await us.getMany(keys)).toEqual([1, 2, 2, 3, 3, 5]);
  });

  it('loses what follows a removed or moved transaction', async () => {
    const { us, lines, causes } = await loseChain();
    expect(await causes(without(lines, `"transaction":"${JSON.parse(lines[0]!).transaction}"`))).toEqual({
      dependent: 1,
    });
    expect(await causes(lines.toReversed())).toEqual({ dependent: 1 });
    expect(await us.getMany(['a', 'b', 'c'])).toEqual([1, 1, undefined]);
  });

  it('is refused as a whole if it mixes promotions, or has too many bad lines', async () => {
    const { us, lines, run } = await loseChain();
    const origin = { promotion: 'other:2', transaction: '0:1', keys: 1 };
    const foreign = lostLine({
      keyspace: '',
      key: Buffer.from('f'),
      value: null,
      codec: 0,
      expiresAt: 0,
      origin,
    });
    await expect(run([...lines, foreign])).rejects.toThrow('another promotion');
    await expect(run([...lines, '{'], '--max-errors', '0')).rejects.toThrow('nothing was imported');
    await expect(run(lines, '--keyspace', 'one')).rejects.toThrow('lost writes of all keyspaces');
    await expect(run(lines, '--from-keyspace', 'none')).rejects.toThrow('has no rows of the keyspace');
    expect(await run(lines, '--key', 'key')).toMatchObject({
      status: 1,
      stderr: expect.stringContaining('without --key'),
    });
    const { stdout, stderr } = await run(without(lines, '"key":"a"'), '--dry-run');
    expect([stdout.trimEnd().split('\n').length, stderr]).toEqual([
      5,
      expect.stringContaining('were removed'),
    ]);
    expect(await us.keyspaces()).toEqual(['@standby']);
  });

  it('keeps transactions whole under --from-keyspace', async () => {
    const { us, lines, causes } = await loseChain();
    for (const flags of [['--keyspace', 'copy'], []]) {
      expect(await causes(lines, '--from-keyspace', 'other', ...flags)).toEqual({ selector: 1 });
      expect(await us.keyspace(flags[1] ?? 'other').getMany(['d', 'e'])).toEqual([4, undefined]);
    }
    expect(await us.count()).toBe(0);
  });

  it('may lack one of the writes that a client has coalesced', async () => {
    const keys = Array.from({ length: 600 }, (_, at) => `key${at}`);
    const { us, lines, causes } = await lose(
      (eu) => Promise.all(keys.map((key) => eu.put(key, 1))),
      (eu) => eu.ready(),
    );
    const coalesced = lines.find((line) => /"transaction":"\d+:\d+:1"/.test(line))!;
    expect(await causes(without(lines, coalesced))).toEqual({});
    expect(await us.count()).toBe(keys.length - 1);
  });
});

describe('an import', () => {
  it('continues after a commit whose reply was lost, and applies nothing twice', async () => {
    const { us, run, causes } = await lose(async (eu) => {
      for (let round = 1; round <= 100; round++) await putAll(eu, ['x', 'y'], round, `round${round}`);
    });
    const { commit } = Receipts.prototype;
    vi.spyOn(Receipts.prototype, 'commit').mockImplementationOnce(async function (this: Receipts, ...given) {
      await commit.apply(this, given);
      throw new RingkeepError('UNAVAILABLE', 'interrupted by the test');
    });
    onTestFinished(() => void vi.restoreAllMocks());
    await expect(run()).rejects.toThrow('interrupted');
    expect(await us.getMany(['x', 'y'])).toEqual([42, 42]);
    expect(await causes()).toEqual({});
    expect(await us.getMany(['x', 'y'])).toEqual([100, 100]);
    await us.put('x', 'newer');
    expect((await run(undefined, '--no-resume')).stdout).toMatch(
      /imported 0 records.*300 were imported earlier/,
    );
    expect(await us.get('x')).toBe('newer');
  });

  it('keeps newer values, and replaces only plain ones with --overwrite', async () => {
    const { us, causes, run } = await lose(
      async (eu) => {
        await eu.put('plain', 'lost');
        for (const key of ['idle', 'busy', 'idle']) await eu.increment(key);
      },
      (eu) => Promise.all(['idle', 'busy'].map((key) => eu.increment(key, 10))),
    );
    await us.admin.splitPartitions();
    await us.put('plain', 'newer');
    await us.increment('busy', 5);
    expect(await run()).toMatchObject({ status: 1, stdout: expect.stringContaining('--overwrite') });
    expect(await us.getMany(['plain', 'busy'])).toEqual(['newer', 15]);
    expect(await causes(undefined, '--overwrite')).toEqual({ changed: 1 });
    expect(await us.getMany(['plain', 'busy'])).toEqual(['lost', 15]);
    expect((await us.increment('idle')).value).toBe(13);
  });

  it('applies the largest transaction, and leaves out one that it cannot commit', async () => {
    const keys = (prefix: string): string[] =>
      Array.from({ length: BATCH_OPERATIONS_MAX }, (_, at) => prefix + at);
    const { us, run, causes } = await lose(async (eu) => {
      await putAll(eu, keys('short'), 1);
      await putAll(eu, keys('long'.repeat(100)), 1);
    });
    expect(await run()).toMatchObject({ status: 1, stderr: expect.stringContaining('BATCH_TOO_LARGE') });
    expect(await us.count()).toBe(BATCH_OPERATIONS_MAX);
    await us.delete('short0');
    expect(await causes()).toEqual({ refused: 1 });
    expect(await us.get('short0')).toBeUndefined();
  });
});

it.each([
  ['transactions', (lines: string[]) => lines, 'get'],
  ['format 4', toFormat4, 'run'],
] as const)(
  'stops an import of %s if its table of keys fails, and blames no line',
  async (_, format, method) => {
    const { us, run, lines } = await lose(async (eu) => {
      await putAll(eu, ['a'], 1, 'once');
      await eu.put('a', 2);
    });
    await us.put('a', 3);
    const failing = vi.spyOn(StatementSync.prototype, method);
    onTestFinished(() => failing.mockRestore());
    failing.mockThrowOnce({ errcode: 10, errstr: 'disk I/O error' });
    await expect(run(format(lines), '--overwrite')).rejects.toThrow(/disk I\/O error.*set TMPDIR/);
  },
);
