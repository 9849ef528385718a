/**
 * Summarizes the rows that a state machine has added to the expiry table, which indexes keys by expiry time.
 * The leader uses the summary to choose when it next searches that table for expired keys, and how many rows
 * it reads.
 */

/** The store's size overhead of an expiry row beyond its user key: key prefix, expiry time and checksum. */
export const EXPIRY_ROW_BYTES = 21;

/** A summary of a set of rows in the expiry table. */
export interface ExpirySummary {
  /** The earliest expiry time of the rows, in log time. Infinity if there are no rows. */
  readonly earliest: number;
  readonly rows: number;
  readonly bytes: number;
}

/** Summarizes the rows that were added to the expiry table since the last call of `take`. */
export class NewExpiries implements ExpirySummary {
  earliest = Number.POSITIVE_INFINITY;
  rows = 0;
  bytes = 0;

  /** Adds the expiry row of a user key of `keyBytes` to the summary. */
  add(keyBytes: number, expiresAt: number): void {
    this.earliest = Math.min(this.earliest, expiresAt);
    this.rows += 1;
    this.bytes += keyBytes + EXPIRY_ROW_BYTES;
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
