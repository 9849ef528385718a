/**
 * What commands show of moves: figures and texts of what the controller tells. Nothing here asks anybody.
 * The JSON is a contract for scripts: fields are added, never renamed or removed.
 */
import { formatBytes } from '../../common/format.ts';
import { MOVE_SETTINGS, type MoveSettings } from '../../common/topology.ts';
import type { Move, MovesReply, OverfullNode, StuckVoter } from '../../wire/protocol/index.ts';
import { formatBar, plural } from '../shared/index.ts';

/** Besides its bytes a move takes about so long: rounds between controller and replicas, s. */
const MOVE_SECONDS = 1;
/** Bytes per second that copies have at least when they give way to clients, and about at most, whatever their rate is. */
const COPY_RATE_MIN = 512 * 1024;
const COPY_RATE_TYPICAL = 32 * 1024 * 1024;

/** What is shown of moves. */
export interface MovesSummary {
  /** Of the plan; empty: there is none. */
  readonly plan: string;
  readonly state: string;
  /** Why there is this plan; empty: there is none. */
  readonly reason: string;
  /** Moves, and those of them that are done and that have begun. */
  readonly total: number;
  readonly done: number;
  readonly active: number;
  /** Of all moves, about, as far as replicas are in tables on disk; and of these already copied. */
  readonly bytes: number;
  readonly copied: number;
  /** Copied in the last seconds, all nodes together. */
  readonly bytesPerSecond: number;
  /** About, of what is left; null: nothing is, or no move goes on. */
  readonly secondsLeft: number | null;
  readonly settings: MoveSettings;
  readonly replicationFactor: number;
  readonly moves: readonly Move[];
  /** Voters that should not stay where they are and have nowhere to go. */
  readonly stuck: readonly StuckVoter[];
  /** Nodes with more voters than their share allows, now or, of a preview, afterwards: only they have the zones that are needed. */
  readonly overfull: readonly OverfullNode[];
}

/**
 * Returns how long moves take at their rate, about: the busiest node sends, or takes, what is left, and takes part in as many moves at
 * a time as it may.
 */
export function estimateSeconds(moves: readonly Move[], { bytesPerSecond, perNode }: MoveSettings): number {
  const seconds = new Map<string, number>();
  for (const { to, bytes, copied, sender } of moves) {
    const moveSeconds =
      Math.max(0, bytes - copied) / Math.min(bytesPerSecond, COPY_RATE_TYPICAL) + MOVE_SECONDS / perNode;
    for (const node of [sender, to])
      if (node !== '') seconds.set(node, (seconds.get(node) ?? 0) + moveSeconds);
  }
  return Math.max(0, ...seconds.values());
}

/**
 * Returns how long open moves go on, about: at their rate, or at the pace of the last seconds where copies give way to clients, which do not
 * go below LEAST_PACE. A pace that is slower than that is one of moves that copy nothing at the moment.
 */
function estimateSecondsLeft(open: readonly Move[], settings: MoveSettings, bytesPerSecond: number): number {
  const left = open.reduce((sum, { bytes, copied }) => sum + Math.max(0, bytes - copied), 0);
  const atCurrentRate = bytesPerSecond === 0 ? 0 : left / bytesPerSecond;
  const slowest = { ...settings, bytesPerSecond: Math.min(settings.bytesPerSecond, COPY_RATE_MIN) };
  return Math.max(estimateSeconds(open, settings), Math.min(atCurrentRate, estimateSeconds(open, slowest)));
}

/** Returns what is shown of a reply. */
export function summarizeMoves(reply: MovesReply): MovesSummary {
  const { plan, state, reason, moves, stuck, overfull, replicationFactor, bytesPerSecond } = reply;
  const settings = reply.settings ?? MOVE_SETTINGS;
  const open = moves.filter((move) => move.state !== 'done');
  const active = moves.filter((move) => move.state === 'active').length;
  const isProgressing = (state === 'running' && active > 0) || state === 'preview';
  return {
    plan,
    state,
    reason,
    total: moves.length,
    done: moves.length - open.length,
    active,
    bytes: moves.reduce((sum, { bytes }) => sum + bytes, 0),
    copied: moves.reduce((sum, { copied }) => sum + copied, 0),
    bytesPerSecond,
    secondsLeft:
      isProgressing && open.length > 0
        ? Math.ceil(estimateSecondsLeft(open, settings, bytesPerSecond))
        : null,
    settings,
    replicationFactor,
    moves,
    stuck,
    overfull,
  };
}

function stepText({ partition, from, to, bytes }: Move): string {
  const size = bytes === 0 ? '' : `, ${formatBytes(bytes)}`;
  if (from === '') return `partition ${partition}: a voter is added on ${to}${size}`;
  if (to === '') return `partition ${partition}: the voter on ${from} is removed`;
  return `partition ${partition}: ${from} to ${to}${size}`;
}

/** Returns what becomes of a move that is not done. */
export function openMoveText(move: Move): string {
  const stateText =
    move.state === 'active' ? 'under way' : `waits${move.reason === '' ? '' : `: ${move.reason}`}`;
  return `Planned move, ${stepText(move)}: ${stateText}`;
}

/** Returns each name with how often it occurs. */
function tally(names: readonly string[]): [string, number][] {
  const times = new Map<string, number>();
  for (const name of names) times.set(name, (times.get(name) ?? 0) + 1);
  return [...times];
}

/** What does not suit, and stays so: voters with nowhere to go, and nodes above their bound. */
function exceptionLines({ stuck, overfull, state }: MovesSummary): string[] {
  const verb = state === 'preview' ? 'will have' : 'has';
  return [
    ...tally(stuck.map(({ node }) => node)).map(
      ([node, voters]) =>
        `${plural(voters, 'replica')} on ${node} should move, and no other node can take them`,
    ),
    ...overfull.map(
      ({ node, voters, bound }) =>
        `${node} ${verb} ${voters} replicas, more than the ${bound} of its share: no other node has a zone that they need`,
    ),
  ];
}

function formatDuration(seconds: number): string {
  if (seconds < 90) return `${seconds} s`;
  return seconds < 5_400 ? `${Math.round(seconds / 60)} min` : `${(seconds / 3_600).toFixed(1)} h`;
}

/** Of replicas that are in memory only, which is so much at most, nobody knows the size; nor before nodes have told. */
const UNKNOWN_SIZE = 'less than 16 MiB on each node, or not known yet';

function formatTotals({ total, bytes, moves }: MovesSummary): string {
  const text = plural(total, 'move');
  if (!moves.some(({ to }) => to !== '')) return text;
  return `${text}, ${bytes === 0 ? UNKNOWN_SIZE : formatBytes(bytes)}`;
}

/** Returns what waits, in a line by reason. */
export function waitingLines({ moves }: Pick<MovesSummary, 'moves'>): Map<string, string> {
  const waiting = moves.filter(({ state, reason }) => state === 'waiting' && reason !== '');
  const reasons = tally(waiting.map(({ reason }) => reason));
  return new Map(reasons.map(([reason, times]) => [reason, `${times} waiting: ${reason}`]));
}

/** Returns how the moves stand, in one line; empty: there is nothing to tell. */
export function progressText(summary: MovesSummary): string {
  const { state, reason, total, done, active, bytes, copied, bytesPerSecond, secondsLeft } = summary;
  if (state !== 'running' && state !== 'aborting') return '';
  const heading = state === 'running' ? `Moving replicas (${reason})` : 'Stopping moves';
  const size = bytes === 0 ? '' : `; ${formatBytes(copied)} of ${formatBytes(bytes)}`;
  const rate = bytesPerSecond === 0 ? '' : `, ${formatBytes(bytesPerSecond)}/s`;
  const left = secondsLeft === null ? '' : `, about ${formatDuration(secondsLeft)} left`;
  return `${heading}: ${done} of ${total} done, ${active} under way${size}${rate}${left}`;
}

/** Returns the line that is redrawn while moves are waited for. It fits 80 columns, which `progressText` does not. */
export function progressBar(summary: MovesSummary): string {
  const { state, total, done, bytes, copied, bytesPerSecond, secondsLeft } = summary;
  if (state !== 'running' || total === 0) return progressText(summary);
  const rate = bytesPerSecond === 0 ? '' : `, ${formatBytes(bytesPerSecond)}/s`;
  const left = secondsLeft === null ? '' : `, ${formatDuration(secondsLeft)} left`;
  return `${formatBar(bytes === 0 ? done / total : copied / bytes)}  ${done} of ${plural(total, 'move')}${rate}${left}`;
}

/** Returns the lines that `status` has of moves. */
export function movesLines(summary: MovesSummary): string[] {
  const progress = progressText(summary);
  return [
    ...(progress === '' ? [] : [progress, ...waitingLines(summary).values()]),
    ...exceptionLines(summary),
  ];
}

/** Returns what `rebalance --plan` tells. */
export function planText(summary: MovesSummary): string {
  if (summary.total === 0) return ['No replicas need to move.', ...exceptionLines(summary)].join('\n');
  const left = summary.secondsLeft === null ? '' : `, about ${formatDuration(summary.secondsLeft)}`;
  const rate = `${formatBytes(summary.settings.bytesPerSecond)}/s per node, ${summary.settings.perNode} at a time`;
  return [
    ...summary.moves.map(stepText),
    `${formatTotals(summary)}${left} at ${rate}`,
    ...exceptionLines(summary),
  ].join('\n');
}

/** Returns how a plan has ended that was asked for, or was asked to end; `none` is said if there is none. */
export function endText(summary: MovesSummary, emptyText: string): string {
  if (summary.state === 'none' || summary.total === 0)
    return [emptyText, ...exceptionLines(summary)].join('\n');
  if (summary.state === 'aborted') return `Aborted: ${summary.done} of ${summary.total} moves were done.`;
  return [`Done: ${formatTotals(summary)} (${summary.reason}).`, ...exceptionLines(summary)].join('\n');
}

/** Returns what `rebalance --show` tells of settings. */
export function settingsText({ settings, replicationFactor }: MovesSummary): string {
  const { bytesPerSecond, perNode, lostAfterSeconds, automatic, leaderZone } = settings;
  const lost = lostAfterSeconds === 0 ? 'never' : `after ${formatDuration(lostAfterSeconds)}`;
  return [
    `Each partition is on ${replicationFactor} nodes.`,
    `Moves begin ${automatic ? 'automatically' : 'on request'}, ` +
      `at ${formatBytes(bytesPerSecond)}/s per node, ${perNode} at a time.`,
    `An unreachable node is replaced: ${lost}.`,
    leaderZone
      ? `Leaders are in zone ${leaderZone} wherever a voter there is healthy.`
      : 'Leaders are in any zone.',
  ].join('\n');
}
