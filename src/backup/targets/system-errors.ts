/** Tells the errors of file system calls apart. */

/** Returns the code of a system error, such as ENOENT, or an empty string. */
export function codeOf(error: unknown): string {
  return (error as NodeJS.ErrnoException).code ?? '';
}

/** Resolves with null if `call` fails with one of the system errors in `codes`. */
export function ignoring<T>(codes: readonly string[], call: Promise<T>): Promise<T | null> {
  return call.catch((error: unknown) => (codes.includes(codeOf(error)) ? null : Promise.reject(error)));
}
