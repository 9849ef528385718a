/**
 * Checks a snapshot of a standby against the model. It may lag by any time, and where clocks differ it may have a write
 * without an earlier, unrelated one. But each key must show one of its states, and each call's writes appear together.
 */
import type { Snapshot } from '../../src/client/index.ts';
import type { History, Model, Read, Write } from './history.ts';
import { SPACES } from './keys.ts';
import { sawRows, wholeOf } from './ranges.ts';
import { collect } from './world.ts';

function checkWhole(history: History, label: string, reads: readonly Read[], model: Model): void {
  /** Omits the writes of which a read cannot tell, as when a key was absent before and after. */
  const isIncluded = new Map<Write | undefined, boolean>();
  for (const { slot, accepts } of reads) {
    const states = model.statesOf(slot);
    const [first, last] = [states.findIndex(accepts), states.findLastIndex(accepts)];
    for (const [at, state] of states.entries())
      if (at <= first || at > last) isIncluded.set(model.writeOf(state), at <= first);
  }
  for (const { label: call, writes = [] } of history.steps) {
    const [present, missing] = [true, false].map((wanted) =>
      writes.find((write) => isIncluded.get(write) === wanted),
    );
    const text = `of a ${call}, ${label} has the write of ${present?.slot.name} without that of ${missing?.slot.name}`;
    history.expect(!present || !missing, 'not serializable', text);
  }
}

/** Reads all shared keys in a snapshot, and records the claims. */
export async function readLaggingMoment(history: History, label: string, snapshot: Snapshot): Promise<void> {
  const spaces = SPACES.map(async (space) => {
    const rows = await collect(
      (space.keyspace === '' ? snapshot : snapshot.keyspace(space.keyspace)).scan(space.prefix),
    );
    // A standby has its own versions.
    return sawRows(
      history,
      label,
      wholeOf(space),
      rows.map((row) => ({ ...row, version: 0 })),
    );
  });
  const reads = (await Promise.all(spaces)).flat();
  history.add(label, -Infinity, { reads, mayLag: true });
  history.checks.push((model) => checkWhole(history, label, reads, model));
}
