/** Describes the bodies of the operations below `/v1/playground`, and how the gateway relays them to `ringkeep up`. */
import { PLAYGROUND_LOAD_MS, PLAYGROUND_RATE } from '../../common/limits.ts';
import {
  choice,
  closedObject,
  flag,
  type Infer,
  integer,
  list,
  object,
  orNull,
  type Schema,
  STRING,
  text,
} from './schema.ts';

const LOAD = object('PlaygroundLoad', {
  phase: choice('`checking` means that the writes have stopped, and the last check is still running.', [
    'running',
    'checking',
    'stopped',
  ]),
  rate: integer('The checked writes per second.'),
  hotKey: flag('Whether the load also sends many requests to a single key.'),
  durationMs: integer('The time after which the load stops by itself.'),
  keyspace: text("The keyspace of the load's keys."),
  prefix: text("The prefix of the load's keys."),
  startedAt: integer('When the load started, in ms since 1970.'),
  remainingMs: integer('The time until the load stops by itself. 0 unless it is running.'),
  acknowledged: integer('The writes that a quorum has acknowledged.'),
  failed: integer('The writes that were refused, and did not take effect.'),
  unknown: integer('The writes that got no answer, and may have taken effect.'),
  verified: integer('The acknowledged writes that were read back.'),
  missing: integer('The acknowledged writes that were found to be lost.'),
  missingKeys: list('The keys of the first missing writes.', STRING),
  rechecks: integer('How often all keys have been read again, after a fault or at the end.'),
  recheckRemaining: integer('The keys that the current recheck has yet to read.'),
  longestPauseMs: integer('The longest time that a write has waited for its answer.'),
  lastError: orNull(text('The latest error of a write or a read.')),
});

const NODE = object('PlaygroundNode', {
  id: text("The node's id."),
  state: choice('The state of its process.', ['running', 'paused', 'down', 'starting']),
  pid: orNull(integer('The id of its process. Null while it is down.')),
  resumesInMs: orNull(integer('The time until `up` resumes or restarts the node.')),
  disk: choice('The fault that the playground has given its disk.', ['healthy', 'slow', 'hung']),
  diskHealsInMs: orNull(integer('The time until `up` heals the disk.')),
});

export const PLAYGROUND_STATE = object('Playground', {
  load: orNull(LOAD),
  nodes: list('The nodes that `up` runs.', NODE),
});

/** Describes a whole number in a range, with a default. */
export function bounded(
  description: string,
  range: { min: number; default: number; max: number },
): Schema<number> {
  return { ...integer(description, range.min, range.max), default: range.default };
}

export const LOAD_SETTINGS = closedObject(
  'LoadSettings',
  {},
  {
    rate: bounded('The checked writes per second.', PLAYGROUND_RATE),
    hotKey: flag('Whether to also send many requests to a single key.', { default: false }),
    durationMs: bounded('The time after which the load stops by itself.', PLAYGROUND_LOAD_MS),
  },
);

export const ADMIN_TOKEN = object('AdminToken', {
  token: text('The secret.'),
  expiresAt: integer('When the token expires, in ms since 1970.'),
});

/** The settings of a load, after the defaults have been applied. */
export type LoadSettings = Required<Infer<typeof LOAD_SETTINGS>>;
export type LoadState = Infer<typeof LOAD>;
export type PlaygroundNode = Infer<typeof NODE>;
export type PlaygroundState = Infer<typeof PLAYGROUND_STATE>;
export type PlaygroundLogin = Infer<typeof ADMIN_TOKEN>;

/** An action that `up` carries out. */
export type PlaygroundAction =
  | { readonly action: 'state' | 'stopLoad' | 'login' }
  | ({ readonly action: 'startLoad' } & LoadSettings)
  | { readonly action: 'kill' | 'pause' | 'hangDisk'; readonly node: string; readonly durationMs: number }
  | {
      readonly action: 'slowDisk';
      readonly node: string;
      readonly durationMs: number;
      readonly delayMs: number;
    }
  | { readonly action: 'resume'; readonly node: string };

/** What a gateway sends to `up`. `token` is the caller's header `Ringkeep-Up-Token`. */
export type PlaygroundRequest = PlaygroundAction & { readonly id: number; readonly token: string };

/** What `up` answers. A conflict is an action that the current state forbids. */
export type PlaygroundReply = { readonly id: number } & (
  | { readonly result: PlaygroundState | PlaygroundLogin }
  | { readonly conflict: string }
  | { readonly error: { readonly code: string; readonly message: string; readonly outcome: string } }
);
