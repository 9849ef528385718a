/**
 * What a client's write does to the values of its keys: conditions, counters, batches, idempotency keys. A function of the command,
 * its place in the log and the current values, so that every replica decides the same. A new condition is evaluated in `holds`;
 * `needsOf` fetches what it looks at, entry.ts encodes it (a new data format), and idempotency.ts takes it into the fingerprint.
 */

import { assert, type ErrorCode } from '../../../common/errors.ts';
import { CODEC_COUNTER, isInt64, parseCounter } from '../../../common/text.ts';
import { type Command, type Entry, isSaltCommand, type KeyCommand, keyCommands } from './entry.ts';
import { encodeRecord, replayRecord } from './idempotency.ts';
import type { StoredValue } from './layout.ts';
import type { ItemResult, WriteResult } from './result.ts';
import { saltKeys } from './sub-counter-rows.ts';

/** What a command comes to. */
export type Decision =
  /** The key holds `stored` from now on; null: nothing. `counter`: what an increment has made. */
  | { readonly kind: 'write'; readonly stored: StoredValue | null; readonly counter: bigint | null }
  /** Nothing changes; `version` is the current one, 0 when absent. */
  | { readonly kind: 'keep'; readonly version: number }
  /** The condition does not hold; `version` is the current one, 0 when absent. */
  | { readonly kind: 'condition'; readonly version: number }
  | { readonly kind: 'refused'; readonly code: ErrorCode };

/** The values that a write is applied to. */
export interface Values {
  /** What a key holds that `needsOf` has named; null: nothing. */
  current(key: Uint8Array): StoredValue | null;
  write(key: Uint8Array, stored: StoredValue | null): void;
}

/** Applies the entry of a client's request that has not been applied before. */
export function applyRequest({ command, index, epoch }: Entry, values: Values): WriteResult {
  if (command.kind !== 'once') return applyWrite(command, index, epoch, values);
  const { record, fingerprint, keptUntil } = command;
  const existing = values.current(record);
  if (existing !== null) return replayRecord(existing.value, fingerprint);
  const result = applyWrite(command.write, index, epoch, values);
  // What was refused has no effect, and may be tried again.
  if (result.kind === 'refused') return result;
  const value = encodeRecord(fingerprint, result);
  values.write(record, { kind: 'value', codec: 0, value, version: index, epoch, expiresAt: keptUntil });
  return result;
}

function applyWrite(command: Command, index: number, epoch: number, values: Values): WriteResult {
  if (command.kind === 'batch') return applyBatch(command.items, index, epoch, values);
  assert('key' in command, 'a request of a client works on keys');
  const decision = decide(command, index, epoch, currentFor(command, values));
  if (decision.kind === 'write') values.write(command.key, decision.stored);
  return resultOf(decision, index, epoch);
}

/** Carries out all commands of a batch or none. */
function applyBatch(items: readonly KeyCommand[], index: number, epoch: number, values: Values): WriteResult {
  if (!items.some(dependsOnValue)) {
    // Runs are such batches, and most of all writes.
    for (const item of items) {
      const decision = decide(item, index, epoch, null);
      if (decision.kind === 'write') values.write(item.key, decision.stored);
    }
    return { kind: 'applied', index, epoch, counter: null };
  }
  const decisions = items.map((item) => decide(item, index, epoch, currentFor(item, values)));
  const result = resultOfBatch(decisions, index, epoch);
  if (result.kind !== 'applied') return result;
  for (const [at, decision] of decisions.entries())
    if (decision.kind === 'write') values.write(items[at]!.key, decision.stored);
  return result;
}

function currentFor(command: KeyCommand, values: Values): StoredValue | null {
  return dependsOnValue(command) ? values.current(command.key) : null;
}

/**
 * Decides a command at its place in the log. `current` is what its key holds, null when absent; it is looked at only for commands
 * that `depends` on it, and its bytes only for those that `needsOf` wants whole.
 */
export function decide(
  command: KeyCommand,
  index: number,
  epoch: number,
  current: StoredValue | null,
): Decision {
  if ('condition' in command && !conditionHolds(command, current)) {
    return { kind: 'condition', version: current?.version ?? 0 };
  }
  switch (command.kind) {
    case 'put': {
      const { codec, expiresAt, value } = command;
      if (codec === CODEC_COUNTER)
        return writeDecision({ ...encodeCounterDigits(value), version: index, epoch, expiresAt });
      return writeDecision({ kind: 'value', codec, value, version: index, epoch, expiresAt });
    }
    case 'delete':
      return writeDecision(null);
    case 'check':
      return { kind: 'keep', version: current?.version ?? 0 };
    case 'touch': {
      const { expiresAt } = command;
      return writeDecision({ ...current!, version: index, epoch, expiresAt });
    }
    case 'increment': {
      if (current !== null && current.kind !== 'counter') return { kind: 'refused', code: 'NOT_A_COUNTER' };
      const sum = readCounter(current) + command.delta;
      if (!isInt64(sum)) return { kind: 'refused', code: 'COUNTER_OVERFLOW' };
      const expiresAt = current === null ? command.expiresAt : current.expiresAt;
      // One plain literal: a spread costs microseconds.
      const { kind, codec, value } = encodeCounter(sum);
      return {
        kind: 'write',
        stored: { kind, codec, value, version: index, epoch, expiresAt },
        counter: sum,
      };
    }
  }
}

function writeDecision(stored: StoredValue | null): Decision {
  return { kind: 'write', stored, counter: null };
}

function conditionHolds(
  command: Extract<KeyCommand, { condition: unknown }>,
  current: StoredValue | null,
): boolean {
  const { condition } = command;
  // Only what is there can be given another time.
  if (command.kind === 'touch' && current === null) return false;
  switch (condition.kind) {
    case 'none':
      return true;
    case 'absent':
      return current === null;
    case 'exists':
      return current !== null;
    case 'version':
      return current !== null && current.version === condition.version;
  }
}

/** What a counter has come to; null: it is not there. */
export function readCounter(stored: StoredValue | null): bigint {
  return stored === null ? 0n : Buffer.from(stored.value).readBigInt64LE(0);
}

type Content = Pick<StoredValue, 'kind' | 'codec' | 'value'>;

/** What a counter stores. `sum`: of 64 bits. */
export function encodeCounter(sum: bigint): Content {
  const value = Buffer.allocUnsafe(8);
  value.writeBigInt64LE(sum);
  return { kind: 'counter', codec: 0, value };
}

/** What a put of a counter stores; its digits were checked before they came into the log. */
function encodeCounterDigits(digits: Uint8Array): Content {
  const sum = parseCounter(digits);
  assert(sum !== null, 'a counter that is put has digits');
  return encodeCounter(sum);
}

/** The result of a write of one key. */
function resultOf(decision: Decision, index: number, epoch: number): WriteResult {
  if (decision.kind === 'refused') return decision;
  if (decision.kind === 'condition') return { kind: 'condition', index, version: decision.version };
  return { kind: 'applied', index, epoch, counter: decision.kind === 'write' ? decision.counter : null };
}

/** The result of a batch: applied only if no condition fails and nothing is refused. */
function resultOfBatch(decisions: readonly Decision[], index: number, epoch: number): WriteResult {
  if (decisions.some(({ kind }) => kind === 'condition')) {
    const results = decisions.map((decision): ItemResult => {
      const failed = decision.kind === 'condition';
      return { failed, version: failed ? decision.version : 0, counter: null };
    });
    return { kind: 'condition', index, version: 0, items: results };
  }
  const refused = decisions.find((decision) => decision.kind === 'refused');
  if (refused !== undefined) return refused;
  return {
    kind: 'applied',
    index,
    epoch,
    counter: null,
    items: decisions.map((decision) => itemOf(decision, index)),
  };
}

function itemOf(decision: Decision, index: number): ItemResult {
  if (decision.kind !== 'write') {
    assert(decision.kind === 'keep', 'every command of the batch has been carried out');
    return { failed: false, version: decision.version, counter: null };
  }
  return { failed: false, version: decision.stored === null ? 0 : index, counter: decision.counter };
}

/** A value that has to be known for a decision; `whole`: with its bytes. */
export interface Dependency {
  readonly key: Uint8Array;
  readonly needsBytes: boolean;
}

const NO_DEPENDENCIES: readonly Dependency[] = [];

/** Whether what a command on one key does depends on the value that is there. */
function dependsOnValue(command: KeyCommand): boolean {
  return command.kind === 'increment' || command.kind === 'touch' || command.condition.kind !== 'none';
}

/** The current values that a command's decision depends on; none for a blind write. */
export function commandDependencies(command: Command): readonly Dependency[] {
  if (command.kind === 'expireKeys') return command.due.map(({ key }) => ({ key, needsBytes: false }));
  if (isSaltCommand(command)) return saltKeys(command).map((key) => ({ key, needsBytes: false }));
  if (command.kind === 'once')
    return [{ key: command.record, needsBytes: true }, ...commandDependencies(command.write)];
  if (command.kind === 'batch')
    return command.items.some(dependsOnValue) ? command.items.flatMap(commandDependencies) : NO_DEPENDENCIES;
  if (!('key' in command) || !dependsOnValue(command)) return NO_DEPENDENCIES;
  // What is given another time to live is written anew, whole.
  return [{ key: command.key, needsBytes: command.kind === 'touch' }];
}

/** Whether a command's result is known when it is appended. */
export function isBlind(command: Command): boolean {
  if ('key' in command) return !dependsOnValue(command);
  return command.kind !== 'once' && !keyCommands(command).some(dependsOnValue);
}

/** The user keys whose values a command may change. */
export function touchedKeys(command: Command): readonly Uint8Array[] {
  if ('key' in command) return [command.key];
  if (command.kind === 'expireKeys') return command.due.map(({ key }) => key);
  if (isSaltCommand(command)) return saltKeys(command);
  return keyCommands(command)
    .filter(({ kind }) => kind !== 'check')
    .map(({ key }) => key);
}

const NO_OP_COMMANDS: ReadonlySet<Command['kind']> = new Set([
  'establish',
  'tick',
  'scrub',
  'expireSessions',
]);

/** Whether an entry says by itself what it does, unless it is refused. */
export function hasImplicitOutcome({ command, requestId }: Entry): boolean {
  return requestId === null ? NO_OP_COMMANDS.has(command.kind) : isBlind(command);
}
