/**
 * The file of an export while it is written: `FILE.part`, and after an interruption `FILE.ringkeep-export`, which says how far it is.
 * INVARIANT: a file has its name only once it is complete.
 * INVARIANT: an export goes on only for the same cluster, keyspace and kind of lines, behind bytes that have the checksum noted of them.
 */
import { readFileSync, rmSync } from 'node:fs';
import { type FileHandle, open, rename } from 'node:fs/promises';
import { crc32c } from '../../common/crc32c.ts';
import { isCount, parseFields } from '../../common/json-shape.ts';
import { invalid, replaceFile, unlessAbsent } from '../shared/index.ts';
import { BEGINNING, type Piece, type Place, type Wanted } from './export-pages.ts';

const FORMAT = 1;

/** What must be the same for an export to go on. */
export interface ExportIdentity extends Wanted {
  readonly cluster: string;
}

/** See the head of this file. Everything rejects with the system's errors. */
export class ExportFile {
  /** Behind what is written. */
  place = BEGINNING;
  readonly #path: string;
  readonly #part: string;
  readonly #note: string;
  #file!: FileHandle;
  #bytes = 0;
  #checksum = 0;

  constructor(path: string) {
    this.#path = path;
    this.#part = `${path}.part`;
    this.#note = `${path}.ringkeep-export`;
  }

  async begin(): Promise<void> {
    rmSync(this.#note, { force: true });
    this.#file = await open(this.#part, 'w');
  }

  /** Goes on behind an interrupted export, or begins if there is none. Rejects with RingkeepError INVALID_ARGUMENT if it cannot. */
  async resume(identity: ExportIdentity): Promise<void> {
    const text = unlessAbsent(() => readFileSync(this.#note, 'utf8'));
    if (text === null) return this.begin();
    const refuse = (why: string) => invalid(`${why}; without --resume the export begins anew`);
    const { crc, ...saved } = parseFields(text) ?? {};
    const { format, partition, cursor, rows, bytes, checksum } = saved;
    const isWhole = crc === crcOf(saved) && format === FORMAT && typeof cursor === 'string';
    if (!isWhole || !isCount(partition) || !isCount(rows) || !isCount(bytes))
      throw refuse(`${this.#note} is damaged`);
    const other = Object.entries(identity).find(([name, value]) => saved[name] !== value)?.[0];
    if (other !== undefined)
      throw refuse(
        `the interrupted export differs in ${other === 'withKeys' ? '--with-keys' : `its ${other}`}`,
      );
    this.#file = await open(this.#part, 'a+');
    for await (const chunk of this.#file.createReadStream({ start: 0, autoClose: false }))
      this.#took(chunk.subarray(0, bytes - this.#bytes));
    if (this.#bytes !== bytes || this.#checksum !== checksum) {
      await this.#file.close();
      throw refuse(`${this.#part} is not what the interrupted export has left`);
    }
    await this.#file.truncate(bytes);
    this.place = { partition, cursor: Buffer.from(cursor, 'base64'), rows };
  }

  #took(bytes: Uint8Array): void {
    this.#bytes += bytes.length;
    this.#checksum = crc32c(bytes, this.#checksum);
  }

  async add({ bytes, place }: Piece): Promise<void> {
    await this.#file.writeFile(bytes);
    this.#took(bytes);
    this.place = place;
  }

  /** Gives it its name. */
  async complete(): Promise<void> {
    await this.#file.sync();
    await this.#file.close();
    await rename(this.#part, this.#path);
    rmSync(this.#note, { force: true });
  }

  /** Leaves it for `resume`. */
  async interrupt(identity: ExportIdentity): Promise<void> {
    await this.#file.close();
    const { partition, cursor, rows }: Place = this.place;
    const place = { partition, cursor: Buffer.from(cursor).toString('base64'), rows };
    const saved = { format: FORMAT, ...identity, ...place, bytes: this.#bytes, checksum: this.#checksum };
    replaceFile(this.#note, JSON.stringify({ ...saved, crc: crcOf(saved) }));
  }

  /** Removes it, unless an earlier interruption has left a place to go on from. */
  async abandon(): Promise<void> {
    await this.#file.close();
    if (unlessAbsent(() => readFileSync(this.#note)) === null) rmSync(this.#part, { force: true });
  }
}

function crcOf(saved: object): number {
  return crc32c(Buffer.from(JSON.stringify(saved)));
}
