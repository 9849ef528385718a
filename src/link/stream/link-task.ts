/**
 * Keeps one link running through errors, stands by while another service runs it, and reports its state to both clusters.
 * INVARIANT: after a gap, a consistent target is left as it is unless `copiesAgain` is set and the source has lost nothing.
 */
import type { LinkState } from '../../admin/health/index.ts';
import { HistoryLostError, pause } from '../../backup/index.ts';
import { messageWithoutKeys, RingkeepError } from '../../common/errors.ts';
import { LINK_SILENT_MS, TERM_VERSION_GAP } from '../../common/limits.ts';
import type { LinkPosition } from '../../common/link-position.ts';
import type { Log } from '../../common/log.ts';
import { beginCopy, describeCopy } from './copy.ts';
import { isGap, Link } from './link.ts';
import type { Member } from './member.ts';
import { PositionMovedError, type Target } from './target.ts';

const RETRY_MS = 500;
/** A service takes a link over when nobody has written its position for this long. */
const TAKE_OVER_MS = 3_000;

/** How a link runs. */
export interface LinkTaskOptions {
  readonly source: Member;
  readonly target: Target;
  /** Begins a new copy after a gap. */
  readonly copiesAgain: boolean;
  /** Returns why the link must not run from a position, or null. Without a position of its source, it begins a copy. */
  readonly findObstacle: (position: LinkPosition | null) => string | null;
  readonly log: Log;
}

/** Returns the state of a link that has a position. */
export function stateOf({ copy, gap }: LinkPosition): LinkState {
  if (copy !== undefined) return 'copying';
  return gap === undefined ? 'following' : 'gap';
}

/** Returns the text of an operating error, and throws any other. */
export function describeError(error: unknown): string {
  if (error instanceof RingkeepError) return messageWithoutKeys(error);
  throw error;
}

/** Resolves with why the target cannot store every value of the source, or null. Both must have answered. */
export async function compareValueLimits(source: Member, target: Member): Promise<string | null> {
  const [needed, accepted] = [await source.readValueLimit(), await target.readValueLimit()];
  if (accepted >= needed) return null;
  return `${source.name} accepts values of ${needed} bytes, and ${target.name} only of ${accepted}; give both the same --value-bytes-max`;
}

async function describeGap(
  error: Error,
  source: Member,
  { indexes }: LinkPosition,
  signal: AbortSignal,
): Promise<{ readonly gap: string; readonly isRolledBack: boolean }> {
  if (!(error instanceof HistoryLostError)) return { gap: error.message, isRolledBack: true };
  const { name } = source;
  if (error.isRolledBack)
    return {
      gap: `${name} was rolled back, and its partition ${error.partition} lacks writes that were copied`,
      isRolledBack: true,
    };
  const ends = await source.logEnds(signal);
  if (indexes.some((index, partition) => ends[partition]!.index > index + TERM_VERSION_GAP))
    return {
      gap: `the versions of ${name} have jumped, as in a recovery, so it may lack writes that were copied`,
      isRolledBack: true,
    };
  return {
    gap: `partition ${error.partition} of ${name} no longer has the next entries of its log`,
    isRolledBack: false,
  };
}

/** A link that runs from its construction until `stop`. */
export class LinkTask {
  readonly source: Member;
  readonly target: Target;
  readonly #options: LinkTaskOptions;
  readonly #log: Log;
  readonly #stopping = new AbortController();
  readonly #ended: Promise<void>;
  readonly #clients: readonly Member['client'][];
  /** The current run, or the last one. */
  #link: Link | null = null;
  /** The last error, and when it happened by `performance.now()`. The next step makes it obsolete. */
  #problem = { text: '', at: 0 };
  /** An error that is a bug. */
  #failure: unknown;
  #logged = '';
  /** True while another service runs the link. */
  isSpare = false;

  constructor(options: LinkTaskOptions) {
    this.source = options.source;
    this.target = options.target;
    this.#options = options;
    this.#clients = [this.source.client, this.target.member.client];
    this.#log = options.log.with({ source: this.source.name, target: this.target.member.name });
    this.#ended = this.#keepRunning(this.#stopping.signal).catch((error: unknown) => {
      this.#failure = error;
    });
  }

  /** True if the target's role has changed or a cluster has got a new client, so that a new task must take over. */
  get isOutdated(): boolean {
    const { member, roleRevision } = this.target;
    return (
      roleRevision !== member.role.revision ||
      this.#clients[0] !== this.source.client ||
      this.#clients[1] !== member.client
    );
  }

  /** Resolves when no request is pending. */
  stop(): Promise<void> {
    this.#stopping.abort();
    return this.#ended;
  }

  async #keepRunning(signal: AbortSignal): Promise<void> {
    while (!signal.aborted) {
      const text = await this.#runOnce(signal).catch(describeError);
      this.#problem = { text, at: performance.now() };
      await pause(RETRY_MS, signal);
    }
  }

  /** Resolves with the reason why the link does not run. */
  async #runOnce(signal: AbortSignal): Promise<string> {
    const { source, target, copiesAgain, findObstacle } = this.#options;
    try {
      const position = await target.read(signal);
      const obstacle = findObstacle(position);
      if (obstacle !== null) return obstacle;
      const { gap, copy, isRolledBack } = position ?? {};
      const isForeign = position?.source !== source.id;
      if (!isForeign && gap !== undefined && copy === undefined && (isRolledBack || !copiesAgain)) return gap;
      if (isForeign || gap !== undefined) await beginCopy(source, target, signal);
      return await this.#follow(signal);
    } catch (error) {
      if (!(error instanceof PositionMovedError)) throw error;
      await this.#standBy(signal);
      return '';
    }
  }

  async #follow(signal: AbortSignal): Promise<string> {
    const { source, target } = this;
    this.#link = new Link(source, target, signal);
    const error: unknown = await this.#link.run().catch((thrown: unknown) => thrown);
    if (!isGap(error)) throw error;
    const { gap, isRolledBack } = await describeGap(error, source, target.position!, signal);
    await target.write({ ...target.position!, gap, isRolledBack }, [], signal);
    this.#log.error('link_gap', { reason: gap, error });
    return gap;
  }

  async #standBy(signal: AbortSignal): Promise<void> {
    this.#log.info('link_run_by_another');
    this.#link = null;
    this.isSpare = true;
    try {
      for (let movedAt = performance.now(); performance.now() - movedAt < TAKE_OVER_MS; ) {
        const { version } = this.target;
        await this.target.read(signal);
        if (this.target.version !== version) movedAt = performance.now();
        await pause(RETRY_MS, signal);
      }
    } finally {
      this.isSpare = false;
    }
  }

  /** Throws the bug that has ended the link, if any. */
  check(): void {
    if (this.#failure !== undefined) throw this.#failure;
  }

  /** Logs the link's state if it has changed, and tells both clusters. `note` is shown if the link itself waits for nothing. */
  report(note = ''): void {
    this.check();
    if (this.isSpare) return;
    const { source, target } = this;
    const { position, member } = target;
    const link = this.#link;
    const writtenAt = link?.steps.writtenAt ?? Number.NEGATIVE_INFINITY;
    const state = position === null || position.promotion || position.rejoin ? 'unknown' : stateOf(position);
    const problem =
      position?.gap || (this.#problem.at > writtenAt && this.#problem.text) || link?.logs.waitingFor || '';
    const time = Math.max(position?.time ?? 0, link?.time ?? 0);
    const report = {
      state,
      lagMs: Math.max(0, Math.round((link?.logs.clusterTime ?? Date.now()) - time)),
      waitingFor: problem || (position && describeCopy(position)) || note,
      isAdvancing: performance.now() - writtenAt < LINK_SILENT_MS,
    };
    // The texts of errors differ in their numbers from one attempt to the next.
    const summary = `${state} ${report.waitingFor.replace(/\d+/g, '')}`;
    if (summary !== this.#logged)
      this.#log[problem === '' ? 'info' : 'warn']('link_state', { state, waitingFor: report.waitingFor });
    this.#logged = summary;
    // A cluster that does not answer must not delay the reports to the other one.
    void source.report({ ...report, direction: 'out', peerId: member.id });
    void member.report({ ...report, direction: 'in', peerId: source.id || (position?.source ?? '') });
  }
}
