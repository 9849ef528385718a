/**
 * Linearizability of one key's history by trying everything: every order that respects real time, with every subset of the
 * writes that may never have happened. For a handful of operations only; the search is tested against it. It shares no
 * code with the search, the model or the interpretation of events, on purpose: read it beside docs/HISTORIES.md.
 */
import type { HistoryEvent } from '#src/common/history.ts';
import { toJson } from '#src/common/text.ts';

/** What the key holds while an order is tried: value as JSON text, and whether it is a counter. */
interface StoredValue {
  readonly text: string;
  readonly counter: boolean;
}

/** Versions as far as they are told: `writes` by place in the order, `told` by later operations. */
interface VersionConstraints {
  readonly writes: readonly (number | null)[];
  /** Place of the write that is spoken of, and its version. */
  readonly observed: readonly { readonly write: number; readonly version: number }[];
}

function mayBeMissing(event: HistoryEvent): boolean {
  const { output } = event;
  return output === null || output.result === 'unknown' || output.durability === 'leader';
}

/** Whether versions can be given to all writes, growing by at least one from each to the next. */
function versionsExist({ writes, observed }: VersionConstraints): boolean {
  const known = [...writes];
  for (const { write, version } of observed) {
    if (write < 0) return false;
    if (known[write] !== null && known[write] !== version) return false;
    known[write] = version;
  }
  let lastPosition = -1;
  let lastVersion = 0;
  for (const [position, version] of known.entries()) {
    if (version === null) continue;
    if (version - lastVersion < position - lastPosition) return false;
    lastPosition = position;
    lastVersion = version;
  }
  return true;
}

interface Configuration {
  readonly stored: StoredValue | null;
  readonly versions: VersionConstraints;
}

function applyWrite(state: Configuration, stored: StoredValue | null, version: number | null): Configuration {
  return { stored, versions: { ...state.versions, writes: [...state.versions.writes, version] } };
}

function observeVersion(state: Configuration, version: number | undefined): Configuration {
  if (version === undefined) return state;
  const write = state.versions.writes.length - 1;
  return {
    stored: state.stored,
    versions: { ...state.versions, observed: [...state.versions.observed, { write, version }] },
  };
}

function executeRead(event: HistoryEvent, state: Configuration): Configuration | null {
  const output = event.output!;
  if (!output.found) return state.stored === null ? state : null;
  if (state.stored === null || state.stored.text !== toJson(output.value)) return null;
  return observeVersion(state, output.version);
}

function executeRefused(event: HistoryEvent, state: Configuration): Configuration | null {
  const { ifAbsent, ifExists, ifVersion } = event.condition ?? { ifExists: true as const };
  const version = event.output!.version!;
  if (state.stored === null) return version === 0 && !ifAbsent ? state : null;
  if (version === 0 || ifExists || ifVersion === version) return null;
  return observeVersion(state, version);
}

function executeIncrement(
  event: HistoryEvent,
  state: Configuration,
  version: number | null,
): Configuration | null {
  if (state.stored !== null && !state.stored.counter) return null;
  const sum = Number(state.stored?.text ?? 0) + (event.input as number);
  const answered = mayBeMissing(event) ? undefined : event.output!.value;
  if (answered !== undefined && answered !== sum) return null;
  return applyWrite(state, { text: `${sum}`, counter: true }, version);
}

/** Executes an event that takes effect; null if its answer cannot be. */
function execute(event: HistoryEvent, state: Configuration): Configuration | null {
  if (event.op === 'get') return executeRead(event, state);
  if (event.output?.applied === false) return executeRefused(event, state);
  const version = mayBeMissing(event) ? null : (event.output!.version ?? null);
  if (event.op === 'increment') return executeIncrement(event, state, version);
  if (event.op === 'expire') {
    const ends =
      state.stored !== null && (event.input === undefined || toJson(event.input) === state.stored.text);
    return ends ? { stored: null, versions: state.versions } : null;
  }
  let before = state;
  const { condition } = event;
  if (condition !== undefined) {
    if ((condition.ifAbsent === true) !== (state.stored === null)) return null;
    before = observeVersion(state, condition.ifVersion);
  }
  if (event.op === 'touch') return state.stored === null ? null : applyWrite(before, state.stored, version);
  const stored = event.op === 'put' ? { text: toJson(event.input), counter: false } : null;
  return applyWrite(before, stored, version);
}

function explore(
  needed: readonly HistoryEvent[],
  optional: readonly HistoryEvent[],
  state: Configuration,
): boolean {
  if (!versionsExist(state.versions)) return false;
  if (needed.length === 0) return true;
  const mayBeNext = (event: HistoryEvent) => needed.every((other) => other.return! >= event.call);
  const without = (events: readonly HistoryEvent[], event: HistoryEvent) =>
    events.filter((other) => other !== event);
  for (const event of needed) {
    const after = mayBeNext(event) ? execute(event, state) : null;
    if (after !== null && explore(without(needed, event), optional, after)) return true;
  }
  for (const event of optional) {
    const after = mayBeNext(event) ? execute(event, state) : null;
    if (after !== null && explore(needed, without(optional, event), after)) return true;
  }
  return false;
}

/** Whether the events of one key are linearizable. Exponential: for about ten events at most. */
export function isLinearizable(events: readonly HistoryEvent[]): boolean {
  const weak = (event: HistoryEvent) => event.level === 'session' || event.level === 'stale';
  const counted = events.filter((event) => {
    if (event.op === 'get') return event.output?.result === 'ok' && !weak(event);
    return event.output?.result !== 'not_applied';
  });
  const needed = counted.filter((event) => !mayBeMissing(event));
  const optional = counted.filter(mayBeMissing);
  return explore(needed, optional, { stored: null, versions: { writes: [], observed: [] } });
}
