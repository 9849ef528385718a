/**
 * The model of watches and consumer groups: the changes that they must have delivered once they have passed a
 * barrier.
 */
import type { Change } from '../../src/client/index.ts';
import type { Actor } from './actor.ts';
import { recordWrite } from './calls.ts';
import { peopleOf } from './documents.ts';
import { type Model, type Read, sawEntry } from './history.ts';
import { DOCUMENTS, documentId, isBarrier, prefixOf, type Slot, type Space, slotsOf } from './keys.ts';
import { putOf } from './operations.ts';

const REWRITE_POLLS = 20;

/** Writes the last key of each hash tag among these keys. Resolves with a version of each that is at least as new. */
export async function writeBarriers(actor: Actor, slots: readonly Slot[]): Promise<Map<Slot, number>> {
  const written = slots.filter(isBarrier).map(async (slot) => {
    const keyspace = actor.keyspace(slot.space);
    const value = { ...actor.document(slot), email: null, padding: '' };
    await recordWrite<unknown>(actor.world.history, 'barrier', putOf(slot, value), () =>
      slot.space === DOCUMENTS
        ? peopleOf(actor.db).put(documentId(slot), value)
        : keyspace.put(slot.key, value),
    );
    return [slot, (await keyspace.getEntry(slot.key))!.version] as const;
  });
  return new Map(await Promise.all(written));
}

/** The changes that one watch or group has delivered, across all of its resumptions. */
export class Feed {
  readonly prefix: string;
  readonly #actor: Actor;
  readonly #label: string;
  readonly #slots: readonly Slot[];
  readonly #hasSnapshot: boolean;
  readonly #began = performance.now();
  #readyAt = Infinity;
  readonly #changes = new Map<string, Change[]>();

  constructor(actor: Actor, label: string, space: Space, tag: string | undefined, hasSnapshot: boolean) {
    this.prefix = prefixOf(space, tag);
    this.#actor = actor;
    this.#label = hasSnapshot ? `${label} with a snapshot` : label;
    this.#slots = slotsOf(space, tag);
    this.#hasSnapshot = hasSnapshot;
  }

  /** Notes that `ready` has resolved. */
  onReady(): void {
    this.#readyAt = Math.min(this.#readyAt, performance.now());
  }

  add(change: Change): void {
    this.#changes.set(change.key, [...(this.#changes.get(change.key) ?? []), change]);
  }

  /** Adds a change of a feed that may go back to an earlier position. */
  addAtLeastOnce(change: Change): void {
    if (change.initial) this.#changes.delete(change.key);
    if (change.version > this.#versionOf(change.key)) this.add(change);
  }

  #versionOf(key: string): number {
    return this.#changes.get(key)?.at(-1)?.version ?? 0;
  }

  /** Writes barriers and waits until they are delivered. Everything before them is checked at the end of the run. */
  async catchUp(signal?: AbortSignal): Promise<void> {
    const { world } = this.#actor;
    const barriers = [...(await writeBarriers(this.#actor, this.#slots))];
    let [polls, rewriteAt] = [0, REWRITE_POLLS];
    await world.until(async () => {
      signal?.throwIfAborted();
      const missing = barriers.filter(([{ key }, version]) => this.#versionOf(key) < version);
      // A feed that has skipped a barrier must still come to an end, so that the check can report it.
      if (++polls === rewriteAt) {
        rewriteAt *= 2;
        await writeBarriers(
          this.#actor,
          missing.map(([slot]) => slot),
        );
      }
      return missing.length === 0;
    });
    world.history.checks.push((model) => {
      for (const key of this.#changes.keys())
        world.history.expect(
          this.#slots.some((slot) => slot.key === key),
          'wrong range',
          `${this.#label} of ${this.prefix} delivered ${key}`,
        );
      for (const slot of this.#slots)
        this.#check(model, slot, barriers.find(([{ tag }]) => tag === slot.tag)![1]);
    });
  }

  #check(model: Model, slot: Slot, barrier: number): void {
    const { history } = this.#actor.world;
    const states = model.statesOf(slot);
    const delivered = this.#changes.get(slot.key) ?? [];
    const due = states.findLastIndex(({ version }) => version < barrier);
    const start =
      delivered.length === 0 ? due + 1 : states.findIndex(({ version }) => version === delivered[0]!.version);
    const isGapless = delivered.every((change, at) => {
      const state = states[start + at];
      const isInitialAllowed = at === 0 && this.#hasSnapshot;
      const { accepts } = sawEntry(slot, change.type === 'delete' ? undefined : change);
      return state?.version === change.version && accepts(state) && (!change.initial || isInitialAllowed);
    });
    if (!isGapless || start + delivered.length <= due) {
      const [got, had] = [delivered, states.slice(Math.max(start, 0), due + 1)].map((list) =>
        list.map(({ version }) => version),
      );
      return history.expect(
        false,
        'wrong feed',
        `${this.#label} delivered the versions ${got} of ${slot.name}, not ${had}`,
      );
    }
    // It remains to check that the feed began at the right change.
    const first = delivered[0];
    const before = states[first?.initial ? start : start - 1]!;
    const label = this.#label;
    if (!this.#hasSnapshot) {
      const isOld = model.statesDuring(slot, { began: -Infinity, ended: this.#readyAt }).includes(before);
      return history.expect(
        isOld,
        'wrong feed',
        `${label} skipped version ${before.version} of ${slot.name}`,
      );
    }
    const isStart: Read['accepts'] = (state) =>
      first === undefined ? state.version >= before.version : state === before;
    const isRight = model
      .statesDuring(slot, { began: this.#began, ended: Infinity })
      .some((state) => isStart(state) && (state.content !== null) === (first?.initial ?? false));
    const what = first?.initial ? 'began with the outdated' : 'skipped';
    history.expect(isRight, 'wrong feed', `${label} ${what} entry ${slot.name} of version ${before.version}`);
  }
}
