/**
 * Summarizes the expiry rows that a state machine has written. The leader uses the summary to choose the time
 * and the size of its next expiry round.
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

/** Summarizes the expiry rows that were written since the last `take`. */
export class NewExpiries implements ExpirySummary {
  earliest = Number.POSITIVE_INFINITY;
  rows = 0;
  bytes = 0;

  /** Adds the expiry row of a user key to the summary. */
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
