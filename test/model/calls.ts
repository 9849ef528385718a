/**
 * Separates the content of a write from how it is sent, so that other features can send any write with an
 * idempotency key, with a fence, or just before `close`.
 */
import type { Actor } from './actor.ts';
import { type Action, type Call, ignoring, type World, type Writer } from './world.ts';

/** Lets TypeScript infer the result of a call. */
export function call<R>(definition: Call<R>): Call {
  return definition;
}

/** Draws a call, sends it at once and records it. */
export async function perform(actor: Actor, writer: Writer): Promise<void> {
  const drawn = writer.draw(actor, actor.slot());
  const began = performance.now();
  drawn.record(await drawn.send({}), began);
}

/** Does the same as `perform`, but ignores the refusals that are expected. */
export function attempt(actor: Actor, writer: Writer): Promise<void> {
  return perform(actor, writer).catch(ignoring(...(writer.mayFail ?? [])));
}

/** Returns the actions that send the calls of these writers without further options. */
export function actionsOf(writers: Readonly<Record<string, Writer>>): Record<string, Action> {
  const entries = Object.entries(writers).map(([name, writer]) => {
    const { weight, mayFail = [] } = writer;
    return [name, { weight, mayFail, run: (actor: Actor) => perform(actor, writer) }];
  });
  return Object.fromEntries(entries);
}

/** Returns the writers of all features, or those that accept an option, with their names. */
export function writersOf({ features }: World, option?: Writer['accepts'][number]): [string, Writer][] {
  const all = features.flatMap(({ writers = {} }) => Object.entries(writers));
  return all.filter(([, { accepts }]) => option === undefined || accepts.includes(option));
}

/** Does `work` while two more actors keep sending the calls of a writer, so that the two are sure to meet. */
export async function amid<T>(actor: Actor, name: string, work: () => Promise<T>): Promise<T> {
  const [, writer] = writersOf(actor.world).find(([each]) => each === name)!;
  let isDone = false;
  const loops = [actor.fork(), actor.fork()].map(async (other) => {
    try {
      while (!isDone) await attempt(other, writer);
    } catch (error) {
      actor.world.fail(name, error);
    }
  });
  try {
    return await work();
  } finally {
    isDone = true;
    await Promise.all(loops);
  }
}
