/** Sends the same writes to two clusters, as objects and as plain records, and compares everything that they cause. */
import { describe, expect, it, vi } from 'vitest';
import { CoreFixture, DISK_RESERVE } from '../../../test/support/fixtures/core-fixture.ts';
import { toLatin1 } from '../../common/bytes/bytes.ts';
import { NO_ROLE } from '../../common/cluster/cluster-role.ts';
import { partitionOf } from '../../common/cluster/hash.ts';
import { QUORUM_LOST_MS, SESSION_SEQUENCES_MAX, TTL_MS_MAX } from '../../common/limits.ts';
import type { BatchItem, Request } from '../../wire/protocol/index.ts';
import { WRITE_SLOTS } from './host/index.ts';
import { findHindrances, HINDRANCE } from './replication/hindrances.ts';
import { ALL_KEYS, userKey } from './state/index.ts';
import { collectStats } from './stats.ts';
import { WriteThrottle } from './transfers/index.ts';

const NAMES = Array.from({ length: 20 }, (_, at) => `key${at}`);
/** Keys of partition 0, which `a` leads, and one of partition 1. */
const [A, B] = NAMES.filter((key) => partitionOf(Buffer.from(key), 2) === 0) as [string, string];
const ELSEWHERE = NAMES.find((key) => partitionOf(Buffer.from(key), 2) === 1)!;

function put(key: string, ttlMs = 0, value = Buffer.from(key)): BatchItem {
  return { key: Buffer.from(key), operation: 'put', put: { value, codec: 1, ttlMs } };
}

function remove(key: string): BatchItem {
  return { key: Buffer.from(key), operation: 'delete', delete: {}, put: null };
}

function coalesced(...items: BatchItem[]): Partial<Request> {
  return { key: items[0]!.key, operation: 'batch', batch: { items, run: true }, put: null };
}

type Options = ConstructorParameters<typeof CoreFixture>[1];

/** A cluster in which the client has a session. It collects the ids of its requests. */
class Scene extends CoreFixture {
  readonly a = this.node('a');
  readonly ids: number[] = [];
  #sequence = 1;

  constructor(sendsPlain: boolean, options: Options = {}) {
    super(['a', 'b', 'c'], { partitions: 2, ...options });
    this.lead('a', 1);
    this.put('a', { sequence: 1, key: Buffer.from(A) });
    this.pump();
    this.sendsPlain = sendsPlain;
  }

  write(fields: Partial<Request> | BatchItem = put(A), more: Partial<Request> = {}): number {
    const id = this.put('a', { sequence: ++this.#sequence, ...(fields as Partial<Request>), ...more });
    this.ids.push(id);
    return id;
  }

  /** Reserves or locks a key of partition 0 for a transaction. */
  lockOut(key: string, how: 'reserve' | 'prepare'): void {
    const { leader, transactions } = this.a.driver.leadership!;
    const read = { keyspace: '', key: Buffer.from(key), index: 0 };
    const reserve = { partition: 0, reservation: 'r', durationMs: 500, reads: [], writes: [read] };
    const reads = [toLatin1(userKey('', read.key))];
    transactions.control.enable();
    if (how === 'reserve') this.put('a', { sequence: 0, operation: 'reserve', reserve, put: null });
    else leader.append({ kind: 'prepare', id: '1.1.1', written: [1], items: [], reads, ranges: [] });
  }

  /** Returns all that must not depend on the form of the requests. */
  observe(): unknown {
    const { core, replies, wal, rows } = this.a;
    const entries = wal.map(({ payload }) => Buffer.from(payload).toString('latin1'));
    return {
      entries,
      rows: [...rows].map(([key, value]) => [key, Buffer.from(value).toString('latin1')]).sort(),
      replies: replies.toSorted((one, other) => one.id - other.id),
      stats: collectStats(core.host),
      hotKeys: core.host.hotKeys.report(10),
      calls: core.host.leadershipOf(0)?.leader.requests,
      removalIndex: core.host.leadershipOf(0)?.leader.removalIndex,
    };
  }
}

/** Runs a script in both forms. `inPlace` is how many of its writes never become objects. */
function compare(
  script: (scene: Scene) => void,
  outcomes: readonly string[],
  inPlace: number,
  options?: Options,
): void {
  const [objects, plain] = [false, true].map((sendsPlain) => {
    const scene = new Scene(sendsPlain, options);
    script(scene);
    scene.advance(140);
    return scene;
  }) as [Scene, Scene];
  expect(plain.observe()).toEqual(objects.observe());
  expect(plain.ids.map((id) => plain.outcome('a', id))).toEqual(outcomes);
  const { requests } = plain.a.core.host;
  expect([plain.a.plainReceipts, requests.size, requests.slots.size]).toEqual([inPlace, 0, 0]);
}

/** A state of the leader, and the outcome of the put that follows. `prepare` may change the fields of that put. */
type Case = readonly [
  state: string,
  prepare: (scene: Scene, fields: Partial<Request>) => void,
  outcome: string,
  options?: Options,
];

/** At least one case for each hindrance. */
const HINDERED: Record<keyof typeof HINDRANCE, readonly [Case, ...Case[]]> = {
  paused: [['is paused', ({ a }) => a.core.stop.pauseLeaderships(), 'NOT_LEADER']],
  clockInDoubt: [
    [
      'has seen its clock step',
      ({ a, now }) => a.core.advanceClock(now + 1, a.core.host.wallMs + 60_000),
      'NOT_LEADER',
    ],
  ],
  throttled: [
    [
      'slows writes down',
      ({ a }) => {
        const throttle = new WriteThrottle();
        vi.spyOn(throttle, 'tryAcquire').mockReturnValue(false);
        a.driver.leadership!.writes.throttle = throttle;
      },
      'quorum',
    ],
  ],
  busySessions: [
    ['is archiving the session', (scene) => scene.tick(20), 'quorum', { residentSessionsMax: 0 }],
  ],
  lostSession: [
    [
      'has lost the session through damage',
      ({ a: { replica } }) => replica.setMeta({ ...replica.meta, forgotAt: replica.log.lastTimestamp }),
      'SESSION_EXPIRED',
    ],
  ],
  readOnly: [
    [
      'belongs to a standby',
      ({ a: { core } }) =>
        core.onTopology({ ...core.host.topology()!, role: { ...NO_ROLE, kind: 'standby', revision: 1 } }),
      'READ_ONLY',
    ],
  ],
  lostKeys: [
    [
      'has lost keys',
      ({ a: { replica } }) => replica.setMeta({ ...replica.meta, lost: [ALL_KEYS] }),
      'quorum',
    ],
  ],
  sequenceGap: [
    [
      'gets a sequence number far ahead',
      (_, fields) => Object.assign(fields, { sequence: 2 * SESSION_SEQUENCES_MAX, lowWater: 0 }),
      'INVALID_ARGUMENT',
    ],
  ],
  lowDisk: [
    ['has a full disk', ({ a }) => a.measureDisk(DISK_RESERVE - 1), 'DISK_FULL'],
    ['has promised its free space', ({ a }) => a.measureDisk(DISK_RESERVE, { heldBytes: 1 }), 'OVERLOADED'],
    [
      'has followers with full disks',
      (scene) => {
        for (const id of 'bc') scene.node(id).measureDisk(DISK_RESERVE - 1);
        scene.pump();
      },
      'DISK_FULL',
    ],
  ],
  overloaded: [['is overloaded', ({ a }) => Object.assign(a.core.host, { overloaded: true }), 'OVERLOADED']],
  noQuorum: [['has lost its quorum', (scene) => scene.skipTime(QUORUM_LOST_MS + 100), 'NO_QUORUM']],
  guardedKeys: [
    ['has a reservation', (scene) => scene.lockOut(B, 'reserve'), 'quorum'],
    ['has a lock', (scene) => scene.lockOut(B, 'prepare'), 'quorum'],
  ],
};

describe('a plain write', () => {
  it('has the entry and the receipt of an object, whatever it contains', () => {
    const script = (scene: Scene): void => {
      scene.write(put(A), { keyspace: 'größe', ack: 'ACK_DEFAULT' });
      scene.write(put(B, 60));
      scene.write(coalesced(put(A, 5_000), remove(B)), { lowWater: 2 });
      scene.write(put(A), { condition: { kind: 'CONDITION_EXISTS', version: 0 } });
      scene.write(put(A, 0, Buffer.alloc(0)));
      scene.write(remove(A));
      scene.write(coalesced(put(B), remove(A)));
    };
    compare(script, new Array(7).fill('quorum'), 6);
  });

  it.each<[string, Partial<Request> | BatchItem, string]>([
    ['a value that is too large', put(A, 0, Buffer.alloc(8 * 2 ** 20 + 1)), 'VALUE_TOO_LARGE'],
    ['a time to live that is too long', coalesced(put(A), put(B, TTL_MS_MAX + 1)), 'INVALID_ARGUMENT'],
    ['a key twice', coalesced(put(A), put(B), remove(A)), 'INVALID_ARGUMENT'],
    ['keys of two partitions', coalesced(put(ELSEWHERE), put(A)), 'CROSS_PARTITION'],
    ['a key of a partition that another node leads', put(ELSEWHERE), 'NOT_LEADER'],
    ['the sequence number 0', { sequence: 0, lowWater: 0 }, 'INVALID_ARGUMENT'],
    ['a low-water mark above its sequence number', { sequence: 5, lowWater: 6 }, 'INVALID_ARGUMENT'],
    ['no session time', { sessionTime: 0 }, 'SESSION_TIME'],
    ['an expired session time', { sessionTime: 1 }, 'SESSION_EXPIRED'],
    ['a new client', { clientId: Buffer.alloc(16, 2) }, 'quorum'],
    ['the id of a decided write', { sequence: 1 }, 'quorum'],
    ['the level all', { ack: 'ACK_ALL' }, 'all'],
    ['the level leader', { ack: 'ACK_LEADER' }, 'leader'],
  ])('is left to the general path with %s', (_, fields, outcome) => {
    compare((scene) => scene.write(put(A), fields as Partial<Request>), [outcome], 0);
  });

  describe.each(Object.keys(HINDERED) as (keyof typeof HINDRANCE)[])('with the hindrance %s', (name) => {
    it.for(HINDERED[name])(
      'is left to the general path of a leader that %s',
      ([, prepare, outcome, options]) => {
        const script = (scene: Scene): void => {
          const id = { sequence: 2, lowWater: 1, sessionTime: scene.a.replica.machine.logTime };
          prepare(scene, id);
          const { leader, writes } = scene.a.driver.leadership!;
          expect(findHindrances(leader, writes, id)).toBe(HINDRANCE[name]);
          scene.write(put(A), id);
        };
        compare(script, [outcome], 0, options);
      },
    );
  });

  it('is refused for the first of several hindrances', () => {
    const order = [
      'paused',
      'lostSession',
      'readOnly',
      'sequenceGap',
      'lowDisk',
      'overloaded',
      'noQuorum',
    ] as const;
    const cases = order.map((name) => HINDERED[name][0]).reverse();
    const script = (scene: Scene): void => {
      const fields = {};
      for (const [, prepare] of cases) {
        prepare(scene, fields);
        scene.write(put(A), fields);
      }
    };
    compare(
      script,
      cases.map(([, , outcome]) => outcome),
      0,
    );
  });

  it('gets its receipt again after the cluster has become a standby', () => {
    const [[, becomeStandby]] = HINDERED.readOnly;
    const script = (scene: Scene): void => {
      becomeStandby(scene, {});
      scene.write(put(A), { sequence: 1 });
    };
    compare(script, ['quorum'], 0);
  });

  it('invalidates the reads of transactions without leaving the byte path', () => {
    const script = (scene: Scene): void => {
      const { control } = scene.a.driver.leadership!.transactions;
      const index = scene.a.replica.machine.decidedIndex;
      const isValid = (keyspace: string, key: string): boolean => {
        const keys = new Map([[toLatin1(userKey(keyspace, Buffer.from(key))), index]]);
        return control.checkReads({ keys, ranges: [] }) === null;
      };
      control.trackWrites();
      scene.write(coalesced(put(A), remove(B)), { keyspace: 'shop' });
      expect([isValid('shop', A), isValid('shop', B), isValid('', A)]).toEqual([false, false, true]);
    };
    compare(script, ['quorum'], 1);
  });

  it('is appended once if it is retried while undecided, in either form', () => {
    const script = (scene: Scene): void => {
      const { sendsPlain } = scene;
      for (const [sequence, isFirstPlain, isSecondPlain] of [
        [2, true, true],
        [3, true, false],
        [4, false, true],
      ] as const)
        for (const isPlain of [isFirstPlain, isSecondPlain]) {
          scene.sendsPlain = sendsPlain && isPlain;
          scene.write(put(A), { sequence });
        }
    };
    compare(script, new Array(6).fill('quorum'), 0);
  });

  it("counts against its user's share of the limits, until it is answered", () => {
    const script = (scene: Scene): void => {
      for (const userId of [7, 7, 7, 7, 8, 0]) scene.write(put(A), { userId });
      scene.pump();
      scene.write(put(A), { userId: 7 });
    };
    const outcomes = ['quorum', 'quorum', 'quorum', 'OVERLOADED', 'quorum', 'OVERLOADED', 'quorum'];
    compare(script, outcomes, 5, { requestsMax: 4 });
  });

  it('can be cancelled while it waits', () => {
    const script = (scene: Scene): void => {
      const [, second] = [scene.write(), scene.write()];
      scene.a.core.host.requests.cancel(1, second);
      scene.write();
    };
    compare(script, ['quorum', 'CANCELLED', 'quorum'], 1);
  });

  it('is not answered after its connection has closed', () => {
    const script = (scene: Scene): void => {
      scene.write();
      scene.a.core.host.requests.onConnectionClosed(1);
      expect(scene.a.core.host.requests.size).toBe(0);
    };
    compare(script, ['none'], 0);
  });

  it('fails at its deadline, also behind a write that has more time', () => {
    const script = (scene: Scene): void => {
      scene.latencyMs = 40;
      scene.write();
      scene.write(put(B), { timeLeftMs: 30 });
      // Their age counts while they await the disk, but not while they await the followers.
      const { requests } = scene.a.core.host;
      expect(requests.oldestAgeMs(scene.now + 20)).toBe(20);
      scene.advance(20);
      expect(requests.oldestAgeMs(scene.now)).toBeNull();
    };
    compare(script, ['quorum', 'DEADLINE_EXCEEDED'], 0);
  });

  it('fails with an unknown outcome when its leader steps down', () => {
    const script = (scene: Scene): void => {
      scene.write();
      scene.lead('b', 2);
      expect(scene.a.replies.at(-1)?.failure?.outcome).toBe('unknown');
    };
    compare(script, ['NOT_LEADER'], 0);
  });

  it('is seen by a transaction that begins to read while it waits', () => {
    const script = (scene: Scene): void => {
      const { control } = scene.a.driver.leadership!.transactions;
      const reads = { keys: new Map([[`\0${A}`, scene.a.replica.machine.decidedIndex]]), ranges: [] };
      scene.write();
      expect(control.checkReads(reads)?.reason).toBe('written');
    };
    compare(script, ['quorum'], 1);
  });

  it('waits as an object once all slots are taken', () => {
    const scene = new Scene(true);
    for (let sequence = 2; sequence < WRITE_SLOTS + 3; sequence++)
      scene.write(remove(A), { sequence, lowWater: Math.max(1, sequence - 100) });
    const { requests } = scene.a.core.host;
    expect([requests.size, requests.slots.size]).toEqual([WRITE_SLOTS + 1, WRITE_SLOTS]);
    scene.pump();
    expect(scene.a.replies.filter(({ receipt }) => receipt)).toHaveLength(WRITE_SLOTS + 2);
    expect([requests.size, requests.slots.size]).toEqual([0, 0]);
  });
});
