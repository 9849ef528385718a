/** Declares the responses about queues, consumer groups and dead letters, for the console. Their schemas document the fields. */

/** The depth of a queue. */
export interface QueueFigures {
  readonly ready: number;
  readonly delayed: number;
  readonly active: number;
  readonly dead: number;
}

/** The progress of a consumer group in one partition. */
export interface GroupPartitionFigures {
  readonly partition: number;
  readonly owner: string | null;
  readonly state: 'following' | 'snapshot' | 'retrying' | 'gap';
  readonly lag: number | null;
  readonly error: string | null;
  readonly gaps: number;
}

/** The members and the lag of a consumer group. */
export interface GroupFigures {
  readonly keyspace: string;
  readonly prefix: string;
  readonly members: readonly string[];
  readonly lag: number;
  readonly isLagExact: boolean;
  readonly dead: number;
  readonly retried: number;
  readonly partitions: readonly GroupPartitionFigures[];
}

/** A queue or a consumer group in a list. It has either `stats` or a `problem`. */
export interface Listed<Figures> {
  readonly name: string;
  readonly stats?: Figures;
  readonly problem?: { readonly code: string; readonly detail: string };
}

/** A dead letter, without the fields of its value. */
export interface DeadLetterFields {
  readonly id: string;
  readonly group: string | null;
  readonly change: {
    readonly type: 'put' | 'delete' | 'touch';
    readonly key?: string;
    readonly keyBase64?: string;
    readonly version: number;
  } | null;
  readonly attempts: number;
  readonly error: string;
  readonly failedAt: number;
}
