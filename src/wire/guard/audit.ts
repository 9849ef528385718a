/**
 * The audit log of one process: who has changed what, and what was refused. JSON Lines.
 * INVARIANT: no value and no secret is given to it.
 * INVARIANT: refusals cost a bounded number of lines: those of one kind within a window are counted, so that a flood cannot rotate changes away at once.
 */
import { RotatingFile } from '../../common/disk/rotating-file.ts';
import type { Log } from '../../common/log.ts';
import { masked } from '../../common/secrets.ts';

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
/** Kinds of refusals that get a line of their own in one window. */
const KINDS_MAX = 50;
const OTHERS: Refusal = {
  user: undefined,
  host: '',
  call: '',
  code: 'MANY',
  reason: 'refusals of further kinds',
};

/** Writes to a file, or without one to the log. */
export class Audit {
  /** Since the start, by code. */
  readonly refusals = new Map<string, number>();
  readonly #file: RotatingFile | null;
  readonly #process: string;
  readonly #log: Log;
  readonly #repeats = new Map<string, { readonly refusal: Refusal; count: number }>();
  #isFailing = false;

  constructor(path: string | undefined, process: string, log: Log) {
    this.#file = path === undefined ? null : new RotatingFile(path, FILE_BYTES, FILES_KEPT);
    this.#process = process;
    this.#log = log;
  }

  /** `outcome`: as of a write. */
  changed(actor: Actor, change: object, outcome: string): void {
    this.#write({ event: 'change', ...actor, change, outcome });
  }

  refused(refusal: Refusal): void {
    const { user, host, call, code, reason, keyspace } = refusal;
    this.refusals.set(code, (this.refusals.get(code) ?? 0) + 1);
    const kind = [user, host, call, reason, keyspace].join('\n');
    const known = this.#repeats.get(kind) ?? (this.#repeats.size >= KINDS_MAX ? this.#others() : undefined);
    if (known !== undefined) known.count += 1;
    else {
      this.#repeats.set(kind, { refusal, count: 0 });
      this.#write({ event: 'refusal', ...refusal, count: 1 });
    }
  }

  #others() {
    if (!this.#repeats.has('')) this.#repeats.set('', { refusal: OTHERS, count: 0 });
    return this.#repeats.get('');
  }

  /** Ends a window: writes how often each refusal has come again. */
  flush(): void {
    for (const { refusal, count } of this.#repeats.values())
      if (count > 0) this.#write({ event: 'refusal', ...refusal, count });
    this.#repeats.clear();
  }

  close(): void {
    this.flush();
    this.#file?.close();
  }

  #write(fields: object): void {
    const all = { time: new Date().toISOString(), process: this.#process, ...fields };
    const line = JSON.stringify(all, (_, value) => (typeof value === 'string' ? masked(value) : value));
    if (this.#file?.write(Buffer.from(`${line}\n`))) {
      this.#isFailing = false;
      return;
    }
    if (this.#file !== null && !this.#isFailing) this.#log.error('audit_not_written');
    this.#isFailing = true;
    this.#log.info('audit', { line });
  }
}
