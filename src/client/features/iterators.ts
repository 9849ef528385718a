/** Starts the iterators of collections and shared keyspaces. */

/**
 * Calls `prepare` at once, so that it reads the caller's arguments before they can change. If it throws, the error
 * comes from the first `next()`, like every other error of the loop.
 */
export function prepareIterator<T>(
  prepare: () => AsyncGenerator<T, void, undefined>,
): AsyncGenerator<T, void, undefined> {
  try {
    return prepare();
  } catch (error) {
    return (async function* () {
      yield await Promise.reject<T>(error);
    })();
  }
}
