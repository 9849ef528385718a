/** A summary of the expiry rows that a state machine has written: it tells the leader when to look for due keys, and for how many. */

/** Bytes that the store counts for an expiry row beside its user key: the prefix of the store key, the time and the checksum. */
export const EXPIRY_ROW_BYTES = 21;

/** Some rows of the table of expiry times. */
export interface ExpirySummary {
  /** The earliest of their times, in log time; Infinity if there are none. */
  readonly earliest: number;
  readonly rows: number;
  readonly bytes: number;
}

/** The rows that were written since the last `take`. */
export class NewExpiries implements ExpirySummary {
  earliest = Number.POSITIVE_INFINITY;
  rows = 0;
  bytes = 0;

  /** Counts the row of a user key. */
  add(key: Uint8Array, expiresAt: number): void {
    this.earliest = Math.min(this.earliest, expiresAt);
    this.rows += 1;
    this.bytes += key.length + EXPIRY_ROW_BYTES;
  }

  /** Returns the summary, and starts a new one. */
  take(): ExpirySummary {
    const { earliest, rows, bytes } = this;
    this.earliest = Number.POSITIVE_INFINITY;
    this.rows = 0;
    this.bytes = 0;
    return { earliest, rows, bytes };
  }
}
