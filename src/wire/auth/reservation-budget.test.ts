import { expect, it } from 'vitest';
import { Rights } from '../../access/policy/index.ts';
import { ReservationBudget } from './reservation-budget.ts';

const RIGHTS = new Rights([{ name: 'r', grants: [{ rights: ['write'], keyspace: null, prefix: 'own' }] }]);
const [OWN, OTHER] = ['own', 'other'].map((key) => ({ keyspace: '', key: Buffer.from(key), index: 0 }));

function isKept(
  budget: ReservationBudget,
  now: number,
  { user = 'ada', partition = 0, durationMs = 1_000 } = {},
): boolean {
  const reserve = { partition, reservation: 'r', reads: [OWN!, OTHER!], writes: [], durationMs };
  budget.restrict(user, RIGHTS, reserve, now);
  expect(reserve.reads).toContain(OWN);
  return reserve.reads.includes(OTHER!);
}

it.each([
  [1_000, 2 + 6],
  [0, 4 * (2 + 6)],
])(
  'keeps unwritable keys in reservations of %i ms for a burst, and then a tenth of the time',
  (durationMs, count) => {
    const budget = new ReservationBudget();
    const times = Array.from({ length: 601 }, (_, at) => 100 * at);
    expect(times.filter((now) => isKept(budget, now, { durationMs }))).toHaveLength(count);
  },
);

it('keeps users and partitions apart', () => {
  const budget = new ReservationBudget();
  const requests = [{}, {}, {}, { user: 'alan' }, { partition: 1 }];
  expect(requests.map((request) => isKept(budget, 0, request))).toEqual([true, true, false, true, true]);
});
