/**
 * Maps any number of names to numbers in bounded memory. It uses a temporary database of SQLite, which keeps its pages in a
 * cache and writes those that do not fit to an unnamed file.
 * INVARIANT: the file is not encrypted, so it has only salted hashes of the names, and numbers that are masked with other bytes
 * of those hashes.
 * INVARIANT: the file is in `tmpdir()`, or there is none.
 * INVARIANT: a table that has failed never answers again, because SQLite may have rolled it back.
 */
import { hash, randomBytes } from 'node:crypto';
import { tmpdir } from 'node:os';
import type { DatabaseSync, StatementSync } from 'node:sqlite';
import { temporaryFileError } from './temporary-file.ts';

/** The memory of one table, which holds about 130,000 names. */
const CACHE_KIB = 4 * 1024;
/** Among a billion names, two hashes of this length are equal with a probability below 10^-20. */
const HASH_BYTES = 16;
const MASK_BYTES = 6;
/** A number is stored as its sum with the mask, modulo this. */
const MODULUS = 2 ** (8 * MASK_BYTES);
/** SQLite's default size of a page. */
const PAGE_KIB = 4;
const SQLITE_FULL = 13;

interface Database {
  readonly connection: DatabaseSync;
  readonly select: StatementSync;
  readonly replace: StatementSync;
  /** False if `tmpdir()` is not writable. The table is then limited to its cache. */
  readonly mayUseFile: boolean;
}

/** Directs SQLite's files to `tmpdir()`, because by default it prefers /var/tmp. Returns false if that is not a writable directory. */
function useTmpdir(connection: DatabaseSync): boolean {
  try {
    connection.exec(`PRAGMA temp_store_directory = '${tmpdir().replaceAll("'", "''")}/'`);
    return true;
  } catch {
    return false;
  }
}

function openDatabase(): Database {
  // Few commands need SQLite, so it is loaded at its first use.
  const connection = new (process.getBuiltinModule('node:sqlite').DatabaseSync)('');
  const mayUseFile = useTmpdir(connection);
  if (!mayUseFile)
    connection.exec(`PRAGMA cache_spill = OFF; PRAGMA max_page_count = ${CACHE_KIB / PAGE_KIB}`);
  // The transaction never ends, so that pages are written only when the cache is full.
  connection.exec(`
    PRAGMA temp_store = FILE;
    PRAGMA cache_size = -${CACHE_KIB};
    CREATE TABLE names (hash BLOB PRIMARY KEY, value INTEGER) WITHOUT ROWID;
    BEGIN`);
  return {
    connection,
    select: connection.prepare('SELECT value FROM names WHERE hash = ?'),
    replace: connection.prepare('REPLACE INTO names VALUES (?, ?)'),
    mayUseFile,
  };
}

/** A map or a set that cannot be iterated. Its methods throw DISK_FULL or UNAVAILABLE if its file cannot be written. */
export class NameTable {
  readonly #salt = randomBytes(16).toString('base64');
  /** Null while the table is empty. */
  #database: Database | null = null;
  /** The first error, which every later call throws again. */
  #failure: unknown = null;

  get(name: string): number | undefined {
    if (this.#database === null && this.#failure === null) return undefined;
    const { id, mask } = this.#hashOf(name);
    const stored = this.#run(({ select }) => select.get(id)?.value as number | undefined);
    return stored === undefined ? undefined : ((stored - mask + MODULUS) % MODULUS) - 1;
  }

  has(name: string): boolean {
    return this.get(name) !== undefined;
  }

  /** Maps a name to an integer from -1 to 2^48 - 2. */
  set(name: string, value: number): void {
    const { id, mask } = this.#hashOf(name);
    this.#run(({ replace }) => replace.run(id, (value + 1 + mask) % MODULUS));
  }

  add(name: string): void {
    this.set(name, 0);
  }

  #hashOf(name: string): { readonly id: Buffer; readonly mask: number } {
    const bytes = hash('sha256', this.#salt + name, 'buffer');
    return { id: bytes.subarray(0, HASH_BYTES), mask: bytes.readUIntLE(HASH_BYTES, MASK_BYTES) };
  }

  #run<Result>(statement: (database: Database) => Result): Result {
    if (this.#failure !== null) throw this.#failure;
    try {
      this.#database ??= openDatabase();
      return statement(this.#database);
    } catch (cause) {
      this.#failure = this.#explain(cause);
      throw this.#failure;
    }
  }

  #explain(cause: unknown): unknown {
    const { errcode, errstr } = cause as { errcode?: number; errstr?: string };
    if (errstr === undefined) return cause;
    if (errcode === SQLITE_FULL && this.#database?.mayUseFile === false)
      return temporaryFileError('not a writable directory', false, cause);
    return temporaryFileError(errstr, errcode === SQLITE_FULL, cause);
  }

  /** Empties the table, and releases its memory and its file. Garbage collection does that too. */
  [Symbol.dispose](): void {
    this.#database?.connection.close();
    this.#database = null;
  }
}
