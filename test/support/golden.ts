/**
 * Unpacks a golden data directory of test/golden (scripts/golden/) for a cluster that listens on other
 * addresses than the original, and compares its contents with its manifest.
 */

import { readdirSync, readFileSync } from 'node:fs';
import { mkdir, readdir, readFile, writeFile } from 'node:fs/promises';
import { dirname, join, relative } from 'node:path';
import { fileURLToPath } from 'node:url';
import { gunzipSync } from 'node:zlib';
import { expect } from 'vitest';
import type { Entry, ReadLevel, RingkeepClient } from '../../src/client/index.ts';
import { scanEverything } from './all-keys.ts';
import { soon } from './wait.ts';

const FOLDER = fileURLToPath(new URL('../golden', import.meta.url));
const PACKED = '.gz';

/** The expected content of one key: one of `value`, `base64`, `repeat`, `counter` and `absent`. */
export interface GoldenEntry {
  readonly keyspace: string;
  readonly key: string;
  readonly value?: unknown;
  readonly base64?: string;
  readonly repeat?: { readonly text: string; readonly times: number };
  /** In decimal. */
  readonly counter?: string;
  readonly absent?: true;
  readonly version?: number;
  readonly expiresAt?: number;
  /** It was in write-ahead logs alone. */
  readonly tail?: true;
}

/** A golden directory and its manifest. */
export interface Golden {
  readonly folder: string;
  readonly format: number;
  /** The protocol version of the processes that wrote it. */
  readonly protocol: number;
  readonly partitions: number;
  readonly nodes: readonly string[];
  readonly entries: readonly GoldenEntry[];
  /** The master key, if the directories are encrypted. */
  readonly masterKey?: string;
  /** The values of the keyspace `stalled` once its unfinished transactions are finished. Null is absent. */
  readonly stalled?: Readonly<Record<string, unknown>>;
}

/** Returns the golden directory with this name. `Facts` are the further fields of its manifest. */
export function goldenDirectory<Facts = unknown>(name: string): Golden & Facts {
  const folder = join(FOLDER, name);
  const text = readFileSync(join(folder, 'manifest.json'), 'utf8');
  return { ...(JSON.parse(text) as Golden & Facts), folder };
}

/** Returns the golden directory of every data format, by format number. */
export function goldenDirectories(): Golden[] {
  const names = readdirSync(FOLDER).filter((name) => /^format-\d+$/.test(name));
  return names.map((name) => goldenDirectory(name)).sort((a, b) => a.format - b.format);
}

/** Unpacks the directories of its processes below `directory`. Returns the paths of the files, as they are named there. */
export async function unpackGolden({ folder }: Golden, directory: string): Promise<string[]> {
  const found = await readdir(folder, { recursive: true, withFileTypes: true });
  const packed = found.filter((entry) => entry.isFile() && entry.name.endsWith(PACKED));
  return Promise.all(
    packed.map(async ({ parentPath, name }) => {
      const path = join(relative(folder, parentPath), name.slice(0, -PACKED.length));
      await mkdir(join(directory, dirname(path)), { recursive: true });
      await writeFile(join(directory, path), gunzipSync(await readFile(join(parentPath, name))));
      return path;
    }),
  );
}

function expected(entry: GoldenEntry): unknown {
  if (entry.base64 !== undefined) return Buffer.from(entry.base64, 'base64');
  if (entry.repeat !== undefined) return entry.repeat.text.repeat(entry.repeat.times);
  if (entry.counter === undefined) return entry.value;
  const exact = BigInt(entry.counter);
  return Number.isSafeInteger(Number(exact)) ? Number(exact) : exact;
}

/** Texts are compared by their ends: a long one that differs would fill the screen. */
function abbreviate(value: unknown): unknown {
  if (typeof value === 'string' && value.length > 1_000) return `${value.length}: ${value.slice(-100)}`;
  return value instanceof Uint8Array ? Buffer.from(value).toString('hex') : value;
}

function summarizeEntry(entry: GoldenEntry, found: Entry | undefined): Record<string, unknown> {
  const { keyspace, key } = entry;
  if (found === undefined) return { keyspace, key, absent: true };
  const { version, expiresAt } = found;
  return { keyspace, key, value: abbreviate(found.value), version, expiresAt };
}

function isExpired(entry: GoldenEntry | Entry | undefined): boolean {
  return Date.now() >= (entry?.expiresAt ?? Number.POSITIVE_INFINITY);
}

/** Reads everything that the manifest names, and expects it to be that: values, versions and times. */
export async function expectGolden(client: RingkeepClient, golden: Golden, read: ReadLevel): Promise<void> {
  const get = ({ keyspace, key }: GoldenEntry): Promise<Entry | undefined> =>
    (keyspace === '' ? client : client.keyspace(keyspace)).getEntry(key, { read, timeoutMs: 60_000 });
  const wanted = golden.entries.map((entry) => {
    const { keyspace, key, version, expiresAt = null } = entry;
    if (entry.absent === true || isExpired(entry)) return { keyspace, key, absent: true };
    return { keyspace, key, value: abbreviate(expected(entry)), version, expiresAt };
  });
  // A value that has expired while the cluster was down stays readable until its new leader has removed it.
  for (const entry of golden.entries.filter((each) => each.absent || isExpired(each)))
    await soon(async () => expect(isExpired(await get(entry)), `${entry.key} is overdue`).toBe(false));
  const found = await Promise.all(
    golden.entries.map(async (entry) => summarizeEntry(entry, await get(entry))),
  );
  expect(found, `read at ${read}`).toEqual(wanted);
}

/** Expects that a restore has given a cluster exactly these keys. Their versions are new, and their expiry times inexact. */
export async function expectRestored(client: RingkeepClient, entries: readonly GoldenEntry[]): Promise<void> {
  const live = entries.filter(
    ({ absent, expiresAt = Number.POSITIVE_INFINITY }) => !absent && Date.now() < expiresAt,
  );
  const found: Record<string, unknown> = {};
  for await (const { keyspace, key, value, expiresAt } of scanEverything(client))
    found[`${keyspace}/${key}`] = [abbreviate(value), expiresAt];
  const wanted = live.map((entry) => [
    `${entry.keyspace}/${entry.key}`,
    [abbreviate(expected(entry)), entry.expiresAt === undefined ? null : expect.closeTo(entry.expiresAt, -5)],
  ]);
  expect(found).toEqual(Object.fromEntries(wanted));
}
