/** The released builds that are kept packed in test/golden, for tests that run them beside the present one. */
import { join } from 'node:path';
import { ROOT } from './user-project.ts';

/** One released build. */
export interface Release {
  readonly commit: string;
  /** The package version that its processes report; null: they report none. */
  readonly version: string | null;
  /** The highest protocol version that it speaks. */
  readonly protocol: number;
  /** Path of its package. */
  readonly packed: string;
}

function release(commit: string, version: string | null, protocol: number): Release {
  return { commit, version, protocol, packed: join(ROOT, `test/golden/ringkeep-${commit}.tgz`) };
}

/** The last release without the protocol gate. */
export const BEFORE_GATE = release('151c5b3', '0.1.0', 5);

/** The first release with transactions, and the last without splits, links, schedules and encryption. */
export const BEFORE_SPLITS = release('4ca8b4d2', '0.2.0', 7);

/** The first release with splits, links, schedules and encryption, and the last without data format 7. */
export const BEFORE_FORMAT_7 = release('52e083ce', '0.3.0', 8);

/** The latest release. */
export const LAST_RELEASE = release('0287fcc9', '0.4.0', 9);

/** Those that also have the samples COMMIT-application, COMMIT-promoted and COMMIT-deployment.json. */
export const WITH_FORMAT_7: readonly Release[] = [LAST_RELEASE];

/** Those with splits, links, schedules and encryption. test/golden has a sample of each (scripts/golden/make-release.mjs). */
export const WITH_SPLITS: readonly Release[] = [BEFORE_FORMAT_7, ...WITH_FORMAT_7];

/** Those with transactions, queues, groups, collections, backups, the HTTP API, `deploy` and the Helm chart. */
export const WITH_TRANSACTIONS: readonly Release[] = [BEFORE_SPLITS, ...WITH_SPLITS];

/** Those whose stored data is in test/golden, as COMMIT-plain, COMMIT-secure and COMMIT-etcd. */
export const WITH_SAMPLES: readonly Release[] = [BEFORE_GATE, ...WITH_TRANSACTIONS];

/** All of them, the oldest first. */
export const RELEASES: readonly Release[] = [release('642f510', null, 4), ...WITH_SAMPLES];
