/** Finds out whether long-lived state keeps shared buffers in memory: slabs of Node's pool, or received messages. */
import { setImmediate as nextTurn } from 'node:timers/promises';
import { collectGarbage } from './garbage.ts';

/** Resolves with how many of the buffers are still referenced. */
export async function survivorsOf(buffers: readonly WeakRef<ArrayBufferLike>[]): Promise<number> {
  await nextTurn();
  collectGarbage();
  return buffers.filter((buffer) => buffer.deref() !== undefined).length;
}

/** Uses up the pool's current slab, as other traffic would, and returns the next one. */
function nextSlab(): WeakRef<ArrayBufferLike> {
  const { buffer: current } = Buffer.allocUnsafe(1);
  for (;;) {
    const { buffer } = Buffer.allocUnsafe(1024);
    if (buffer !== current) return new WeakRef(buffer);
  }
}

/** Runs `step` with a fresh slab of the pool each time, and resolves with those slabs. */
export async function slabsUsedBy(
  steps: number,
  step: (at: number) => unknown,
): Promise<WeakRef<ArrayBufferLike>[]> {
  const slabs: WeakRef<ArrayBufferLike>[] = [];
  for (let at = 0; at < steps; at++) {
    slabs.push(nextSlab());
    await step(at);
  }
  nextSlab();
  return slabs;
}

/** Like `slabsUsedBy`, but resolves with how many of the slabs stay in memory. */
export async function slabsKeptBy(steps: number, step: (at: number) => unknown): Promise<number> {
  return survivorsOf(await slabsUsedBy(steps, step));
}

/** Returns copies of `texts` that lie in one message of `messageBytes`, and adds that message to `messages`. */
export function withinMessage(
  messages: WeakRef<ArrayBufferLike>[],
  messageBytes: number,
  ...texts: string[]
): Buffer[] {
  const message = Buffer.alloc(messageBytes);
  messages.push(new WeakRef(message.buffer));
  let at = 16;
  return texts.map((text) => {
    const start = at;
    at += message.write(text, start);
    return message.subarray(start, at);
  });
}
