/** Declares the public types of links between test clusters. Like api.ts, it must not refer to internal types. */
import type { TestCluster } from './api.ts';

/** A write that a promotion has lost. */
export interface TestLostWrite {
  /** The empty string stands for the default keyspace. */
  readonly keyspace: string;
  /** The key as UTF-8 text. */
  readonly key: string;
  /** The decoded value, or undefined for a deletion. */
  readonly value: unknown;
}

/** A primary, its standby, and the service that links them. Closing either cluster also closes the link. */
export interface TestStandbyLink extends AsyncDisposable {
  /** The cluster that was promoted last, or at first the one that was given as the primary. */
  readonly primary: TestCluster;
  /** The other cluster. */
  readonly standby: TestCluster;
  /** Cuts the link until `heal`. Clients still reach both clusters. */
  cut(): Promise<void>;
  /** Gives the link a round trip of `ms` milliseconds, until `heal`. */
  slow(ms: number): Promise<void>;
  /** Ends `cut` and `slow`. Unless a `rejoin` is due, it then waits as `settle` does. */
  heal(): Promise<void>;
  /** Waits until the standby has all writes that the primary has committed, and is ready to be promoted. */
  settle(): Promise<void>;
  /**
   * Exchanges the roles without losing a write, as `ringkeep standby switch-over --yes` does. A consumer group that cannot
   * drain gets a gap.
   */
  switchOver(): Promise<void>;
  /** Promotes the standby, as `ringkeep standby promote` does. While the link is cut, both clusters then take writes. */
  promote(): Promise<void>;
  /** Heals the link, and makes the former primary the standby after `promote`. Resolves with its lost writes in their order. */
  rejoin(): Promise<TestLostWrite[]>;
  /** Stops the service. The clusters keep their roles. It is safe to call more than once. */
  close(): Promise<void>;
}

/** The services of regions that share keyspaces. Closing any of the clusters also closes all links. */
export interface TestRegionLinks extends AsyncDisposable {
  /** Cuts links until `heal`: all of them, those of one `region`, or those between two. Clients still reach all clusters. */
  cut(region?: string, other?: string): Promise<void>;
  /** Gives all links a round trip of `ms` milliseconds, until `heal`. */
  slow(ms: number): Promise<void>;
  /** Ends `cut` and `slow`, and then waits as `settle` does. */
  heal(): Promise<void>;
  /** Waits until every region has all writes that any has committed. That takes up to about a second. */
  settle(): Promise<void>;
  /** Stops the services. It is safe to call more than once. */
  close(): Promise<void>;
}
