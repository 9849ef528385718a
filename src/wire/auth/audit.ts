/**
 * The audit log of one process: who has changed what, and what was refused. JSON Lines.
 * INVARIANT: no value and no secret is given to it.
 * INVARIANT: what comes with requests costs a bounded number of lines: those of one kind within a window are counted, so that a flood cannot rotate changes away at once.
 */
import { RotatingFile } from '../../common/disk/rotating-file.ts';
import type { Log } from '../../common/log.ts';
import { maskSecrets } from '../../common/secrets.ts';

/** Who, from where, in which call. */
export interface Actor {
  readonly user: string | undefined;
  readonly host: string;
  readonly call: string;
}

export interface Refusal extends Actor {
  readonly code: string;
  readonly reason: string;
  readonly keyspace?: string;
}

const FILE_BYTES = 16 * 1024 * 1024;
const FILES_KEPT = 9;
export const AUDIT_WINDOW_MS = 10_000;
/** Kinds that get a line of their own in one window. */
const KINDS_MAX = 50;
const OTHERS = JSON.stringify({ event: 'others' });

/** Writes to a file, or without one to the log. */
export class AuditLog {
  /** Since the start, by code. */
  readonly refusals = new Map<string, number>();
  readonly #file: RotatingFile | null;
  readonly #process: string;
  readonly #log: Log;
  /** By the line as JSON. */
  readonly #repeats = new Map<string, number>();
  #isFailing = false;

  constructor(path: string | undefined, process: string, log: Log) {
    this.#file = path === undefined ? null : new RotatingFile(path, FILE_BYTES, FILES_KEPT);
    this.#process = process;
    this.#log = log;
  }

  /** `outcome`: as of a write. */
  recordChange(actor: Actor, change: object, outcome: string): void {
    this.#write({ event: 'change', ...actor, change, outcome });
  }

  /** It is noted before it is tried. */
  recordSalt(actor: Actor, keyspace: string): void {
    this.#writeOrCount({
      event: 'change',
      ...actor,
      change: { order: 'salt', keyspace },
      outcome: 'unknown',
    });
  }

  recordRefusal(refusal: Refusal): void {
    this.refusals.set(refusal.code, (this.refusals.get(refusal.code) ?? 0) + 1);
    this.#writeOrCount({ event: 'refusal', ...refusal });
  }

  #writeOrCount(line: object): void {
    const kind = JSON.stringify(line);
    const repeats = this.#repeats.get(kind);
    if (repeats !== undefined) this.#repeats.set(kind, repeats + 1);
    else if (this.#repeats.size >= KINDS_MAX) this.#repeats.set(OTHERS, (this.#repeats.get(OTHERS) ?? 0) + 1);
    else {
      this.#repeats.set(kind, 0);
      this.#write({ ...line, count: 1 });
    }
  }

  /** Ends a window: writes how often each line has come again. */
  flush(): void {
    for (const [kind, count] of this.#repeats) if (count > 0) this.#write({ ...JSON.parse(kind), count });
    this.#repeats.clear();
  }

  close(): void {
    this.flush();
    this.#file?.close();
  }

  #write(fields: object): void {
    const all = { time: new Date().toISOString(), process: this.#process, ...fields };
    const line = JSON.stringify(all, (_, value) => (typeof value === 'string' ? maskSecrets(value) : value));
    if (this.#file?.write(Buffer.from(`${line}\n`))) {
      this.#isFailing = false;
      return;
    }
    if (this.#file !== null && !this.#isFailing) this.#log.error('audit_not_written');
    this.#isFailing = true;
    this.#log.info('audit', { line });
  }
}
