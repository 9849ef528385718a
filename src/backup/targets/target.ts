/**
 * Defines a target: the place where backups are stored, such as a directory or a prefix in an S3 bucket. It holds
 * files that are read and written whole. A name consists of ASCII letters, digits, `.`, `-` and `_`, with `/`
 * between its parts. No part begins with `.`.
 * INVARIANT: a reader sees a file completely or not at all, whenever its writer is killed.
 */

/** A file in a listing. */
export interface ListedFile {
  readonly name: string;
  readonly bytes: number;
}

/** Runs before a request is repeated, because the location may hold something else by then. Its error ends the request. */
export type BeforeRetry = () => Promise<void>;

/**
 * Stores files. Every method retries transient errors for a bounded time, and then rejects with a
 * `RingkeepError`: UNAVAILABLE if trying again later may help, and another code if the operator must act. Aborting
 * the signal that the target was opened with rejects all calls with CANCELLED.
 */
export interface Target {
  /** The directory or URL, for messages. It contains no credentials. */
  readonly location: string;
  /** Creates or replaces a file, and resolves once it is durable. */
  put(name: string, bytes: Uint8Array, beforeRetry?: BeforeRetry): Promise<void>;
  /** Reads a file. Resolves with null if it does not exist. */
  get(name: string): Promise<Buffer | null>;
  /** Resolves with the size of a file in bytes, or with null if it does not exist. */
  sizeOf(name: string): Promise<number | null>;
  /**
   * Lists all files below a folder such as `data/`, or all files for `''`, in ascending order of their names. A long
   * listing may be faster with `landmarks`, which are names that divide it into parts. They need not exist.
   */
  list(folder: string, landmarks?: readonly string[]): Promise<ListedFile[]>;
  /** Deletes files. Ignores those that do not exist. */
  delete(names: readonly string[], beforeRetry?: BeforeRetry): Promise<void>;
  /** Closes connections. */
  close(): void;
}
