/** Lets a test check that objects are no longer referenced. */
import { setImmediate as nextTurn } from 'node:timers/promises';
import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';

/** Runs a full garbage collection. It clears the `WeakRef`s that were made in earlier turns of the event loop. */
export function collectGarbage(): void {
  setFlagsFromString('--expose-gc');
  (runInNewContext('gc') as () => void)();
}

/** Resolves with the bytes of all objects and buffers that are still referenced. */
export async function liveBytes(): Promise<number> {
  // A collection frees buffers in the background, and the next one waits for that.
  for (let round = 0; round < 2; round++) {
    await nextTurn();
    collectGarbage();
  }
  const { heapUsed, arrayBuffers } = process.memoryUsage();
  return heapUsed + arrayBuffers;
}
