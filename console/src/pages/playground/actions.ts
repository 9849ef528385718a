/** Asks `ringkeep up` for the playground's state and actions, and notes the user's actions for the timeline. */
import { type RequestOptions, requestJson, serverNow } from '../../api/http.ts';
import type { LoadSettings, PlaygroundState } from '../../api/types.ts';
import { definePoll } from '../../state/loading.ts';
import { upTokenHeader } from '../../state/session.ts';
import { createUserStore } from '../../state/store.ts';
import type { Moment } from '../../ui/health.tsx';
import { type WatchedLoad, watchLoad } from './verdict.ts';

const IDLE_MS = 3_000;
/** While a load runs or a node is out. `up` answers from its memory, so no node or router notices these polls. */
const ACTIVE_MS = 1_000;
const DEEDS_KEPT = 100;
const NODE_ACTIONS = {
  kill: { path: '/kill', tone: 'bad', label: 'killed', deed: 'killed' },
  pause: { path: '/pause', tone: 'warning', label: 'paused', deed: 'paused' },
  resume: { path: '/resume', tone: 'neutral', label: 'resumed', deed: 'resumed' },
  slowDisk: { path: '/slow-disk', tone: 'warning', label: 'disk slow', deed: 'slowed the disk of' },
  hangDisk: { path: '/hang-disk', tone: 'bad', label: 'disk hung', deed: 'froze the disk of' },
  healDisk: { path: '/resume', tone: 'neutral', label: 'disk healed', deed: 'healed the disk of' },
} as const;

export type NodeAction = keyof typeof NODE_ACTIONS;

/** What the user has done in this tab. */
export const deeds = createUserStore<readonly Moment[]>([]);

function send(path: string, options: RequestOptions): Promise<PlaygroundState> {
  return requestJson(`/playground${path}`, { ...options, headers: upTokenHeader() });
}

/** The state of the playground, with what this tab has seen of its load. */
export type WatchedState = PlaygroundState & { readonly load: WatchedLoad | null };

let isActive = false;
let load: WatchedLoad | null = null;

export const playgroundPoll = definePoll(
  () => (isActive ? ACTIVE_MS : IDLE_MS),
  async (signal): Promise<WatchedState> => {
    const state = await send('', { signal });
    isActive =
      (state.load?.phase ?? 'stopped') !== 'stopped' ||
      state.nodes.some(({ state, disk }) => state !== 'running' || disk !== 'healthy');
    load = state.load && watchLoad(load, state.load, serverNow());
    return { ...state, load };
  },
);

async function act(path: string, options: RequestOptions, deed: Omit<Moment, 'time'>): Promise<void> {
  const time = serverNow();
  await send(path, options);
  deeds.set([...deeds.value, { ...deed, time }].slice(-DEEDS_KEPT));
  playgroundPoll.refresh();
}

/** Starts the load and its check. */
export function startLoad(json: Omit<LoadSettings, 'durationMs'>): Promise<void> {
  const message = `You started a load of ${json.rate} writes per second.`;
  return act('/load', { method: 'POST', json }, { tone: 'neutral', label: 'load started', message });
}

/** Stops the load, after which all its keys are checked once more. */
export function stopLoad(): Promise<void> {
  return act(
    '/load',
    { method: 'DELETE' },
    { tone: 'neutral', label: 'load stopped', message: 'You stopped the load.' },
  );
}

/** Starts or ends a fault of a node. */
export async function actOnNode(action: NodeAction, node: string): Promise<void> {
  const { path, tone, label, deed } = NODE_ACTIONS[action];
  await act(
    path,
    { method: 'POST', json: { node } },
    { tone, label: `${node} ${label}`, message: `You ${deed} ${node}.` },
  );
}
