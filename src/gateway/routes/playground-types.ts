/** Declares the bodies of the operations below `/v1/playground`. The console and `ringkeep up` import them too. */

/** The settings of a load. */
export interface LoadSettings {
  /** The checked writes per second. */
  readonly rate: number;
  /** Whether the load also sends many requests to a single key. */
  readonly hotKey: boolean;
  /** The time after which the load stops by itself. */
  readonly durationMs: number;
}

/** The figures of a load and of its check. */
export interface LoadState extends LoadSettings {
  /** `checking` means that the writes have stopped, and the last check is still running. */
  readonly phase: 'running' | 'checking' | 'stopped';
  readonly keyspace: string;
  /** The prefix of this load's keys. */
  readonly prefix: string;
  /** When the load started, in ms since 1970. */
  readonly startedAt: number;
  /** The time until the load stops by itself. 0 unless it is running. */
  readonly remainingMs: number;
  readonly acknowledged: number;
  /** The writes that were refused, and did not take effect. */
  readonly failed: number;
  /** The writes that got no answer, and may have taken effect. */
  readonly unknown: number;
  /** The acknowledged writes that were read back. */
  readonly verified: number;
  /** The acknowledged writes that were found to be lost. */
  readonly missing: number;
  /** The keys of the first missing writes. */
  readonly missingKeys: readonly string[];
  /** How often all keys have been read again, after a fault or at the end. */
  readonly rechecks: number;
  /** The keys that the current recheck has yet to read. */
  readonly recheckRemaining: number;
  /** The longest time that a write has waited for its answer. It includes the writes that are still waiting. */
  readonly longestPauseMs: number;
  /** The latest error of a write or a read. */
  readonly lastError: string | null;
}

/** The process of a node. */
export interface PlaygroundNode {
  readonly id: string;
  /** `down` means that the process has ended, and `up` is waiting to restart it. */
  readonly state: 'running' | 'paused' | 'down' | 'starting';
  readonly pid: number | null;
  /** The time until `up` resumes or restarts the node. Null unless it is paused or down. */
  readonly resumesInMs: number | null;
}

/** The response of all playground operations except the login. */
export interface PlaygroundState {
  /** The current or latest load. Null if none has been started. */
  readonly load: LoadState | null;
  readonly nodes: readonly PlaygroundNode[];
}

/** The response of `POST /v1/playground/login`. */
export interface PlaygroundLogin {
  readonly token: string;
  readonly expiresAt: number;
}

/** An action that `up` carries out. */
export type PlaygroundAction =
  | { readonly action: 'state' | 'stopLoad' | 'login' }
  | ({ readonly action: 'startLoad' } & LoadSettings)
  | { readonly action: 'kill' | 'pause'; readonly node: string; readonly durationMs: number }
  | { readonly action: 'resume'; readonly node: string };

/** What a gateway sends to `up`. `token` is the caller's header `Ringkeep-Up-Token`. */
export type PlaygroundRequest = PlaygroundAction & { readonly id: number; readonly token: string };

/** What `up` answers. A conflict is an action that the current state forbids. */
export type PlaygroundReply = { readonly id: number } & (
  | { readonly result: PlaygroundState | PlaygroundLogin }
  | { readonly conflict: string }
  | { readonly error: { readonly code: string; readonly message: string; readonly outcome: string } }
);
