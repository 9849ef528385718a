/** Helps to reuse arrays on hot paths. */

/** Empties an array and returns it. Unlike setting its length, this keeps its memory for the next elements. */
export function emptied<T>(array: T[]): T[] {
  while (array.length > 0) array.pop();
  return array;
}
