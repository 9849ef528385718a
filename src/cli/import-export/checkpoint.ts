/**
 * How far an import has come, kept in a small file beside its input, so that the same command goes on where it was
 * interrupted. Done means: every line up to there is acknowledged or was reported as bad.
 * INVARIANT: what is done never skips a line that is not, whatever order writes are acknowledged in (`DonePrefix`).
 * INVARIANT: a checkpoint is used only for the same cluster, keyspace, key and codec, and an input that begins with the same
 * bytes.
 * INVARIANT: bad lines are counted with the position they are before: resuming neither forgets one nor counts one twice.
 */
import { readFileSync, rmSync } from 'node:fs';
import { crc32c } from '../../common/crc32c.ts';
import { type ErrorCode, RingkeepError } from '../../common/errors.ts';
import { isCount } from '../../common/json-shape.ts';
import { invalidArgument, nullIfMissing, parseJson, replaceFile } from '../shared/index.ts';
import { type Line, type Position, START } from './line-splitter.ts';
import type { RecordCodec } from './records.ts';

const FORMAT = 2;
/** Bad lines that are remembered one by one; of the others only the count is. */
export const BAD_LINES_KEPT = 20;

/** What must be the same for a checkpoint to count. */
export interface ImportIdentity {
  readonly cluster: string;
  readonly keyspace: string;
  readonly key: string;
  readonly codec: RecordCodec;
  /** Further options that change what is stored; empty or absent: none. */
  readonly reading?: string;
}

/** A line that was not imported. */
export interface BadLine {
  readonly line: number;
  readonly code: ErrorCode;
  readonly message: string;
}

/** What is done: every line up to a position, and which of them were left out. */
export interface ImportProgress extends Position {
  readonly bad: number;
  /** The first BAD_LINES_KEPT of them. */
  readonly badLines: readonly BadLine[];
}

/** What is done before an import. */
export const NO_PROGRESS: ImportProgress = { ...START, bad: 0, badLines: [] };

interface CheckpointFile extends ImportIdentity, ImportProgress {
  readonly format: number;
  /** CRC32C of the JSON of all the rest; absent in those of earlier builds. */
  readonly crc?: number;
}

/** The finished beginning of an input whose lines end in any order. */
export class DonePrefix {
  #position: Position;
  #bad: number;
  readonly #badLines: BadLine[];
  /** Lines after the position, in their order. */
  readonly #pending: { readonly position: Position; done: boolean; bad: BadLine | null }[] = [];
  #first = 0;

  constructor({ bad, badLines, ...position }: ImportProgress = NO_PROGRESS) {
    this.#position = position;
    this.#bad = bad;
    this.#badLines = [...badLines];
  }

  /** Everything up to here is done. */
  get position(): Position {
    return this.#position;
  }

  /** The position with the bad lines up to there. */
  get done(): ImportProgress {
    return { ...this.#position, bad: this.#bad, badLines: [...this.#badLines] };
  }

  /** Lines that are remembered behind the first one that is not done. */
  get waiting(): number {
    return this.#pending.length - this.#first;
  }

  /** Adds the next line and returns what marks it as done, or as left out. */
  add(line: Line): (bad?: BadLine) => void {
    const { number, end, checksum } = line;
    const entry = { position: { number, end, checksum }, done: false, bad: null as BadLine | null };
    this.#pending.push(entry);
    return (bad) => {
      entry.done = true;
      entry.bad = bad ?? null;
      this.#advance();
    };
  }

  #advance(): void {
    for (let entry = this.#pending[this.#first]; entry?.done === true; entry = this.#pending[this.#first]) {
      this.#position = entry.position;
      if (entry.bad !== null) this.#countBad(entry.bad);
      this.#first++;
    }
    // Moving the rest down at every step would be quadratic.
    if (this.#first > 1_024 && this.#first * 2 > this.#pending.length) {
      this.#pending.splice(0, this.#first);
      this.#first = 0;
    }
  }

  #countBad(bad: BadLine): void {
    this.#bad++;
    if (this.#badLines.length < BAD_LINES_KEPT) this.#badLines.push(bad);
  }
}

function crcOf(saved: Partial<CheckpointFile>): number {
  return crc32c(Buffer.from(JSON.stringify(saved)));
}

function isProgress({ number, end, checksum, bad, badLines }: Partial<CheckpointFile>): boolean {
  return [number, end, checksum, bad].every(isCount) && Array.isArray(badLines);
}

/** Reads and writes the checkpoint of one import. */
export class Checkpoint {
  readonly path: string;
  readonly #identity: ImportIdentity;

  constructor(path: string, identity: ImportIdentity) {
    this.path = path;
    this.#identity = identity;
  }

  /**
   * Returns what was done when the import was interrupted, or null if there is no checkpoint or it is of another import.
   * @throws RingkeepError INVALID_ARGUMENT if the file is there and is no checkpoint, DAMAGED if it fails its checksum
   */
  read(): ImportProgress | null {
    const text = nullIfMissing(() => readFileSync(this.path, 'utf8'));
    if (text === null) return null;
    const saved = this.#parse(text);
    const { cluster, keyspace, key, codec, reading = '' } = this.#identity;
    const same = saved.cluster === cluster && saved.keyspace === keyspace && saved.key === key;
    if (!same || saved.codec !== codec || (saved.reading ?? '') !== reading) return null;
    const { number, end, checksum, bad, badLines } = saved;
    return { number, end, checksum, bad, badLines };
  }

  #parse(text: string): CheckpointFile {
    // It may be any file that was named by mistake.
    const saved = (parseJson(text) ?? {}) as Partial<CheckpointFile>;
    if (saved.format !== FORMAT || !isProgress(saved))
      throw invalidArgument(`${this.path} is not an import checkpoint; remove it to start over`);
    const { crc, ...rest } = saved;
    if (crc !== undefined && crc !== crcOf(rest))
      throw new RingkeepError('DAMAGED', `${this.path} fails its checksum; remove it to start over`);
    return saved as CheckpointFile;
  }

  /** Writes it, whole or not at all. An older one that a power cut leaves behind only means more to repeat. */
  write(done: ImportProgress): void {
    const { number, end, checksum, bad, badLines } = done;
    const saved: CheckpointFile = { format: FORMAT, ...this.#identity, number, end, checksum, bad, badLines };
    replaceFile(this.path, JSON.stringify({ ...saved, crc: crcOf(saved) }), { flush: false });
  }

  /** Removes it: the import is complete. */
  remove(): void {
    rmSync(this.path, { force: true });
  }
}
