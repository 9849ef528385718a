/** Compares the two ways to read a log entry. */
import assert from 'node:assert/strict';
import { type KeyCommand, keyCommands, NO_CONDITION } from '../../src/node/core/state/entry.ts';
import type { EntryReader } from '../../src/node/core/state/entry-reader.ts';

/** Throws unless an entry that the reader takes for plain is decoded with the same fields. */
export function expectPlainEntryDecodes(reader: EntryReader): void {
  if (!reader.isPlain) return;
  const { bytes, items, clientIdAt, sequence, lowWater, sessionTime } = reader;
  const { epoch, index, timestamp, ack, checksExpiry } = reader;
  const { command, ...head } = reader.toEntry();
  const client = bytes.toString('latin1', clientIdAt, clientIdAt + 16);
  const requestId = { client, sequence, lowWater, sessionTime };
  assert.deepEqual(head, { epoch, index, timestamp, ack, requestId, checksExpiry, removesExpiryRows: false });
  const commands = Array.from({ length: items.count }, (_, item): KeyCommand => {
    const key = bytes.subarray(items.userKeyStart(item), items.keyEnd(item));
    if (!items.isPut(item)) return { kind: 'delete', key, condition: NO_CONDITION };
    const value = bytes.subarray(items.valueStart(item), items.valueEnd(item));
    return {
      kind: 'put',
      key,
      codec: items.codec(item),
      expiresAt: items.expiry(item),
      value,
      condition: NO_CONDITION,
    };
  });
  assert.deepEqual(keyCommands(command), commands);
}
