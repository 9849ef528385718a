/** Tells `close` that its caller is one of the handlers for which it would wait. */

import { AsyncLocalStorage } from 'node:async_hooks';
import { bindContext } from '../engine/index.ts';

const currentArgument = new AsyncLocalStorage<object>();

/** Binds a handler like `bindContext`, and lets all code that it starts find its argument. */
export function bindHandler<Item extends object>(handler: (item: Item) => unknown): (item: Item) => unknown {
  return bindContext((item: Item) => currentArgument.run(item, handler, item));
}

/** Returns whether the caller is a part of a handler whose argument is among the `running` ones. */
export function isInsideHandler(running: { has(item: object): boolean }): boolean {
  const item = currentArgument.getStore();
  return item !== undefined && running.has(item);
}
