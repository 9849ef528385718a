/**
 * Shows what goes over the wire: with NODE_DEBUG=ringkeep-wire a process writes a line to stderr for each message that it sends or
 * receives, keys and values included. Fields that are 0, false, empty or absent are left out, long ones are cut, secrets masked.
 *
 *   NODE_DEBUG=ringkeep-wire ringkeep put greeting hello
 *
 * INVARIANT: without the variable no code of this file is on the way of a message.
 */
import { debuglog, inspect } from 'node:util';
import { textOf } from '../../common/text.ts';
import type { MessageCodec } from './protobuf.ts';

const debug = debuglog('ringkeep-wire');
const ONE_LINE = { depth: null, compact: true, breakLength: Number.POSITIVE_INFINITY, maxStringLength: 200 };

/** The order of `Admin.Moves` is a word; that of `Admin.Access` may hold a password, and its answer a token. */
function isSecret(name: string, field: unknown): boolean {
  return ['auth', 'policy', 'answer'].includes(name) || (name === 'order' && !/^\w+$/.test(String(field)));
}

function toLoggable(value: unknown): unknown {
  if (value instanceof Uint8Array) return textOf(value) ?? Buffer.from(value);
  if (Array.isArray(value)) return value.map(toLoggable);
  if (typeof value !== 'object' || value === null) return value;
  const fields = Object.entries(value).filter(([, field]) => field && field.length !== 0);
  return Object.fromEntries(
    fields.map(([name, field]) => [name, isSecret(name, field) ? '***' : toLoggable(field)]),
  );
}

/** Returns a codec that logs its messages under `label`; where that is not asked for, `codec` itself. */
export function withDebugLog<T>(label: string, codec: MessageCodec<T>): MessageCodec<T> {
  if (!debug.enabled) return codec;
  const log = (verb: string, bytes: Buffer, message: T): void =>
    debug('%s', `${verb} ${label}, ${bytes.length} bytes: ${inspect(toLoggable(message), ONE_LINE)}`);
  return {
    serialize: (message) => {
      const bytes = codec.serialize(message);
      log('sends', bytes, message);
      return bytes;
    },
    deserialize: (bytes) => {
      const message = codec.deserialize(bytes);
      log('receives', bytes, message);
      return message;
    },
  };
}
