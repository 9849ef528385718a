/** Tests when a router campaigns to be the controller, how long it trusts its term, and when it resigns. */
import { describe, expect, it } from 'vitest';
import { Candidacy, detectRollback, type ElectionView } from './candidacy.ts';

const HELD: ElectionView = {
  renewSentAt: 0,
  leaseMs: 2_000,
  controllerKeyState: 7,
  isElectionOpen: true,
  reachableNodes: 3,
  reachableByOthers: 3,
};

/** Takes a look that is answered at once. */
function poll(candidacy: Candidacy, now: number, view: Partial<ElectionView> = {}): string {
  return candidacy.observe(now, { ...HELD, renewSentAt: now, ...view });
}

describe('a candidacy', () => {
  it('campaigns if there is no controller, and has no term until a read confirms it', () => {
    const candidacy = new Candidacy();
    expect(poll(candidacy, 0, { controllerKeyState: 'heldByOther' })).toBe('wait');
    expect(poll(candidacy, 10, { controllerKeyState: 'absent' })).toBe('campaign');
    expect(candidacy.term(10)).toBe(0);
    expect(poll(candidacy, 20)).toBe('hold');
    expect(candidacy.term(20)).toBe(7);
  });

  it('counts its lease from the request, however late the answer is', () => {
    const candidacy = new Candidacy();
    poll(candidacy, 1_500, { renewSentAt: 100 });
    expect([2_099, 2_100].map((now) => candidacy.term(now))).toEqual([7, 0]);
    poll(candidacy, 30_000, { renewSentAt: 2_000 });
    expect(candidacy.term(30_000)).toBe(0);
    poll(candidacy, 30_010);
    expect([32_009, 32_010].map((now) => candidacy.term(now))).toEqual([7, 0]);
  });

  it.each(['heldByOther', 'absent'] as const)('ends its term at once when the key is %s', (holder) => {
    const candidacy = new Candidacy();
    poll(candidacy, 0);
    poll(candidacy, 10, { controllerKeyState: holder });
    expect(candidacy.term(10)).toBe(0);
  });

  it('has no term after it is told to forget it, and accepts a lower one from a restored etcd', () => {
    const candidacy = new Candidacy();
    poll(candidacy, 0);
    candidacy.clearTerm();
    expect(candidacy.term(0)).toBe(0);
    poll(candidacy, 10, { controllerKeyState: 3 });
    expect(candidacy.term(10)).toBe(3);
  });

  it('neither campaigns nor stays the controller while the store is being migrated', () => {
    const candidacy = new Candidacy();
    expect(poll(candidacy, 0, { controllerKeyState: 'absent', isElectionOpen: false })).toBe('wait');
    poll(candidacy, 10);
    expect(poll(candidacy, 20, { isElectionOpen: false })).toBe('resign');
    expect(candidacy.term(20)).toBe(0);
  });

  it('does not campaign for one lease period after its controller has failed three times in a row', () => {
    const candidacy = new Candidacy();
    const fail = (now: number): string => {
      candidacy.onStartFailed(now, 2_000);
      return poll(candidacy, now);
    };
    expect([0, 10].map(fail)).toEqual(['hold', 'hold']);
    candidacy.onStarted();
    expect([20, 30, 40].map(fail)).toEqual(['hold', 'hold', 'resign']);
    expect([2_039, 2_040].map((now) => poll(candidacy, now, { controllerKeyState: 'absent' }))).toEqual([
      'wait',
      'campaign',
    ]);
  });

  it.each([
    [0, 0, 'campaign'],
    [2, 3, 'campaign'],
    [2, 4, 'wait'],
    [0, 1, 'wait'],
  ])('yields to a router that reaches twice as many nodes: %i beside %i', (hears, othersHear, step) => {
    expect(
      poll(new Candidacy(), 0, {
        controllerKeyState: 'absent',
        reachableNodes: hears,
        reachableByOthers: othersHear,
      }),
    ).toBe(step);
  });

  it('resigns when it has been outranked continuously for half a second', () => {
    const candidacy = new Candidacy();
    const steps = [
      [0, 1],
      [400, 2],
      [600, 1],
      [1_099, 1],
      [1_100, 1],
    ].map(([now, hears]) => poll(candidacy, now!, { reachableNodes: hears! }));
    expect(steps).toEqual(['hold', 'hold', 'hold', 'hold', 'resign']);
    expect(candidacy.term(1_100)).toBe(0);
  });
});

it.each([
  [{ storeId: 'a', revision: 7 }, null],
  [
    { storeId: 'a', revision: 6 },
    { from: 7, to: 6 },
  ],
  [{ storeId: 'b', revision: 1 }, null],
  [null, { from: 7, to: 0 }],
])('detects in the head %o the rollback %o', (head, setback) => {
  const known = [{ storeId: 'a', revision: 5 }, null, { storeId: 'a', revision: 7 }];
  expect(detectRollback(head, known)).toEqual(setback);
});
