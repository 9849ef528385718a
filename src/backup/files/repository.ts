/**
 * Reads and writes the files of a target through their envelopes. The file `ringkeep-backup` describes the target,
 * and reveals a wrong key or cluster before anything is written.
 * INVARIANT: a target holds the backups of one cluster, and either all its files are encrypted or none is.
 */
import { randomBytes } from 'node:crypto';
import { setTimeout as delay } from 'node:timers/promises';
import { RingkeepError } from '../../common/errors.ts';
import type { Target } from '../targets/index.ts';
import { DamagedFileError, Envelope, KeyMismatchError } from './envelope.ts';

/** The name of the file that describes a target. */
export const DESCRIPTOR_FILE = 'ringkeep-backup';

/** How long a process that has set a target up waits for others that do so at the same time. */
const SETTLE_MS = 200;

interface Descriptor {
  /** A random id, under which the cluster knows the target. */
  readonly id: string;
  readonly clusterId: string;
}

/** A stored file and its size. */
export interface FileRef {
  readonly name: string;
  readonly bytes: number;
}

/** Resolves with what `reading` resolves with, or with its error if a file is damaged or missing. */
export function orDamage<T>(reading: Promise<T>): Promise<T | DamagedFileError> {
  return reading.catch((error: unknown) => {
    if (error instanceof DamagedFileError) return error;
    throw error;
  });
}

/** A target whose files are read and written with one key. */
export class Repository {
  readonly target: Target;
  readonly #envelope: Envelope;

  /** Use `openForReading` or `openForWriting`, which check the key. */
  constructor(target: Target, key: string | null) {
    this.target = target;
    this.#envelope = new Envelope(key);
  }

  get isEncrypted(): boolean {
    return this.#envelope.isEncrypted;
  }

  /** Stores a file durably. */
  async write(name: string, content: Uint8Array): Promise<FileRef> {
    const file = await this.#envelope.wrap(name, content);
    await this.target.put(name, file);
    return { name, bytes: file.length };
  }

  /** Stores a value as JSON. */
  writeJson(name: string, value: object): Promise<FileRef> {
    return this.write(name, Buffer.from(JSON.stringify(value)));
  }

  /** Reads a file, and returns what `decode` makes of its content. Throws `DamagedFileError`. */
  async read<T>(name: string, decode: (content: Buffer) => T): Promise<T> {
    return this.open(name, await this.target.get(name), decode);
  }

  /** Does what `read` does, with the bytes that the target has returned for the file. */
  async open<T>(name: string, file: Buffer | null, decode: (content: Buffer) => T): Promise<T> {
    if (file === null) throw missingFile(name);
    const content = await this.#envelope.unwrap(name, file);
    try {
      return decode(content);
    } catch (error) {
      if (!(error instanceof RangeError || error instanceof SyntaxError)) throw error;
      throw new DamagedFileError(name, 'is malformed');
    }
  }

  /** Reads what `writeJson` has stored. Throws `DamagedFileError`. */
  readJson<T>(name: string): Promise<T> {
    return this.read(name, (content) => JSON.parse(content.toString()) as T);
  }
}

const MISSING = 'is missing';

/** Returns the error for a file that should exist and does not. */
export function missingFile(name: string): DamagedFileError {
  return new DamagedFileError(name, MISSING);
}

/** Returns whether a result of `orDamage` says that the file does not exist. */
export function isMissing(result: unknown): boolean {
  return result instanceof DamagedFileError && result.problem === MISSING;
}

function keyError({ target, isEncrypted }: Repository, { problem }: KeyMismatchError): RingkeepError {
  const text = !isEncrypted
    ? 'are encrypted; pass their key with --key-file or RINGKEEP_BACKUP_KEY'
    : problem === 'is not encrypted'
      ? 'are not encrypted; omit the key, or use a new location for encrypted backups'
      : 'were encrypted with another key';
  return new RingkeepError('INVALID_ARGUMENT', `the backups in ${target.location} ${text}`);
}

/**
 * Reads the descriptor. If it is damaged or missing, a manifest shows whether the key fits. Resolves
 * with null if the target is empty.
 */
async function readDescriptor(repository: Repository): Promise<Descriptor | DamagedFileError | null> {
  const descriptor = await orDamage(repository.readJson<Descriptor>(DESCRIPTOR_FILE));
  if (descriptor instanceof KeyMismatchError) throw keyError(repository, descriptor);
  if (!(descriptor instanceof DamagedFileError)) return descriptor;
  const sample = (await repository.target.list('backups/')).at(-1);
  if (sample === undefined) return null;
  const result = await orDamage(repository.read(sample.name, () => null));
  if (result instanceof KeyMismatchError) throw keyError(repository, result);
  return descriptor;
}

/**
 * Opens a target that has backups. They can be read even if the descriptor is damaged.
 * @throws RingkeepError INVALID_ARGUMENT if it has none, or if the key does not fit
 */
export async function openForReading(target: Target, key: string | null): Promise<Repository> {
  const repository = new Repository(target, key);
  if ((await readDescriptor(repository)) !== null) return repository;
  throw new RingkeepError(
    'INVALID_ARGUMENT',
    `${target.location} has no Ringkeep backups; check the location`,
  );
}

/**
 * Opens a target for the backups of a cluster, and sets it up if it is new. Resolves with its id too.
 * @throws RingkeepError WRONG_CLUSTER, or INVALID_ARGUMENT if the key does not fit
 */
export async function openForWriting(
  target: Target,
  key: string | null,
  clusterId: string,
): Promise<{ repository: Repository; id: string }> {
  const repository = new Repository(target, key);
  const found = await readDescriptor(repository);
  let descriptor: Descriptor = { id: randomBytes(8).toString('hex'), clusterId };
  if (found instanceof DamagedFileError) {
    const manifest = (await target.list('backups/')).at(-1)!;
    descriptor = {
      ...descriptor,
      clusterId: (await repository.readJson<Descriptor>(manifest.name)).clusterId,
    };
  } else if (found !== null) descriptor = found;
  if (descriptor.clusterId !== clusterId) {
    const text =
      `${target.location} has the backups of cluster ${descriptor.clusterId}, and this is cluster ${clusterId}; ` +
      'give each cluster its own directory or prefix, also after a restore';
    throw new RingkeepError('WRONG_CLUSTER', text);
  }
  if (descriptor === found) return { repository, id: descriptor.id };
  await repository.writeJson(DESCRIPTOR_FILE, descriptor);
  // Another process may have set the target up at the same time. The last descriptor counts.
  await delay(SETTLE_MS);
  return openForWriting(target, key, clusterId);
}
