/**
 * Maps any number of names to numbers in bounded memory. It uses a temporary database of SQLite, which keeps its pages in a
 * cache and writes those that do not fit to an unnamed file.
 * INVARIANT: the file has only salted hashes of the names, because it is not encrypted.
 */
import { hash, randomBytes } from 'node:crypto';
import type { DatabaseSync, StatementSync } from 'node:sqlite';
import { temporaryFileError } from './temporary-file.ts';

/** The memory of one table, which holds about 150,000 names. */
const CACHE_KIB = 4 * 1024;
/** Among a billion names, two hashes of this length are equal with a probability below 10^-20. */
const HASH_BYTES = 16;
const SQLITE_FULL = 13;

interface Database {
  readonly connection: DatabaseSync;
  readonly select: StatementSync;
  readonly replace: StatementSync;
}

function openDatabase(): Database {
  // Few commands need SQLite, so it is loaded at its first use.
  const connection = new (process.getBuiltinModule('node:sqlite').DatabaseSync)('');
  // The transaction never ends, so that pages are written only when the cache is full.
  connection.exec(`
    PRAGMA temp_store = FILE;
    PRAGMA journal_mode = OFF;
    PRAGMA cache_size = -${CACHE_KIB};
    CREATE TABLE names (hash BLOB PRIMARY KEY, value INTEGER) WITHOUT ROWID;
    BEGIN`);
  return {
    connection,
    select: connection.prepare('SELECT value FROM names WHERE hash = ?'),
    replace: connection.prepare('REPLACE INTO names VALUES (?, ?)'),
  };
}

/** A map or a set that cannot be iterated. Its methods throw DISK_FULL or INVALID_ARGUMENT if its file cannot be written. */
export class NameTable {
  readonly #salt = randomBytes(16).toString('base64');
  /** Null while the table is empty. */
  #database: Database | null = null;

  get(name: string): number | undefined {
    if (this.#database === null) return undefined;
    return this.#run(({ select }) => select.get(this.#hashOf(name))?.value as number | undefined);
  }

  has(name: string): boolean {
    return this.get(name) !== undefined;
  }

  set(name: string, value: number): void {
    this.#run(({ replace }) => replace.run(this.#hashOf(name), value));
  }

  add(name: string): void {
    this.set(name, 0);
  }

  #hashOf(name: string): Buffer {
    return hash('sha256', this.#salt + name, 'buffer').subarray(0, HASH_BYTES);
  }

  #run<Result>(statement: (database: Database) => Result): Result {
    this.#database ??= openDatabase();
    try {
      return statement(this.#database);
    } catch (cause) {
      const { errcode, errstr } = cause as { errcode?: number; errstr?: string };
      throw errstr === undefined ? cause : temporaryFileError(errstr, errcode === SQLITE_FULL, cause);
    }
  }

  /** Empties the table, and releases its memory and its file. Garbage collection does that too. */
  [Symbol.dispose](): void {
    this.#database?.connection.close();
    this.#database = null;
  }
}
