import { expect, it } from 'vitest';
import { confirmWrites, controllerOf } from '../../../../test/support/fixtures/controller-context.ts';
import * as limits from '../../../common/limits.ts';
import type { BackupServiceState, BackupTargetReport } from '../../../wire/protocol/index.ts';
import {
  archiveTargets,
  backupStatuses,
  forgetBackups,
  reportBackup,
  reportStartFailure,
  stepBackups,
} from './backup-targets.ts';
import type { Context } from './context.ts';

const START = 1_800_000_000_000;
const HOUR = 3_600_000;
const idOf = (n: number): string => `${n}`.padStart(8, '0');

const settle = (context: Context): number => confirmWrites(context, stepBackups);

/** Reports on a target `ms` after the start, by default as a service that is up to date. Returns the writes. */
function report(context: Context, ms: number, fields: Partial<BackupTargetReport> = {}): number {
  const service = { everyMs: HOUR, archivedUntil: START + ms, problem: '' };
  const full = { target: idOf(0), location: '/backups', lastBackupAt: START, ...service, ...fields };
  const isStored = reportBackup(context, full, ms, START + ms);
  const writes = settle(context);
  expect(isStored()).toBe(true);
  return writes;
}

function stateOf(fields: Partial<BackupServiceState> = {}): BackupServiceState {
  const clock = { clockAheadMs: 0, clockBehindMs: 0 };
  return {
    failures: [],
    working: [],
    verifyEveryMs: 0,
    findings: null,
    replacesTimes: false,
    ...clock,
    ...fields,
  };
}

it('stores a new backup at once, and the progress of two services only every ten minutes', () => {
  const context = controllerOf();
  let writes = 0;
  for (let ms = 0; ms < HOUR; ms += 5_000) {
    writes += report(context, ms);
    writes += report(context, ms, {
      location: '/mnt/backups',
      everyMs: 2 * HOUR,
      archivedUntil: 0,
      problem: `error ${ms}`,
    });
  }
  expect(writes).toBe(6);
  expect(backupStatuses(context, HOUR, START + HOUR)[0]!.service!.lagMs).toBe(5_000);
  expect(report(context, HOUR - 1, { lastBackupAt: START + HOUR - 1 })).toBe(1);
});

it('raises no alarm after a change of controller, unless the service stays silent', () => {
  const first = controllerOf();
  report(first, 0);
  report(first, 500_000);
  const next = controllerOf(first.store.cluster()!);
  const serviceAt = (ms: number) => backupStatuses(next, ms, START + 500_000 + ms)[0]!.service;
  expect(serviceAt(1_000)).toMatchObject({ lagMs: null, silentMs: null });
  expect(serviceAt(limits.BACKUP_REPORT_GRACE_MS)).toMatchObject({ lagMs: 530_000, overdueMs: 0 });
  expect(backupStatuses(next, 0, START + 3 * HOUR)).toMatchObject([
    { ageMs: 3 * HOUR, service: { lagMs: 3 * HOUR, overdueMs: HOUR / 2 } },
  ]);
  report(next, 500_000);
  expect(serviceAt(2_000)).toMatchObject({ lagMs: 2_000, silentMs: 2_000 });
});

it('evicts the oldest targets without a service, and keeps a service until it is forgotten', () => {
  const context = controllerOf();
  report(context, 0);
  report(context, 1, { everyMs: 0, archivedUntil: 0 });
  for (let night = 1; night <= 20; night += 1)
    report(context, night, {
      target: idOf(night),
      location: `/nightly/${night}`,
      lastBackupAt: START + night,
      everyMs: 0,
    });
  expect(context.store.cluster()!.backups!.map(({ target }) => Number(target))).toEqual([
    20, 19, 18, 17, 16, 15, 14, 0,
  ]);
  expect(archiveTargets(context)).toEqual([idOf(0)]);
  expect(forgetBackups(context, '/backups').locations).toEqual(['/backups']);
  expect(settle(context)).toBe(1);
  expect(archiveTargets(context)).toEqual([]);
});

it('refuses malformed reports and too many services', () => {
  const context = controllerOf();
  expect(() => report(context, 0, { target: '../x' })).toThrow('hexadecimal');
  expect(() => report(context, 0, { problem: 'x'.repeat(limits.BACKUP_TEXT_LENGTH_MAX + 1) })).toThrow(
    'at most',
  );
  expect(() => report(context, 0, { archivedUntil: START + 2 * HOUR })).toThrow('in the future');
  for (let n = 0; n < limits.BACKUP_SERVICES_MAX; n += 1) report(context, 0, { target: idOf(n) });
  expect(() => report(context, 0, { target: idOf(99) })).toThrow('backup forget');
});

it('tells a new controller of a failing task, and writes rarely while two services disagree about it', () => {
  const first = controllerOf();
  const failing = stateOf({ failures: [{ task: 'prune', reason: 'denied' }] });
  report(first, 0, { state: stateOf() });
  expect(report(first, 1, { state: failing })).toBe(1);
  const next = controllerOf(first.store.cluster()!);
  const failures = () => backupStatuses(next, 2, START + 2)[0]!.service!.failures;
  report(next, 2, { state: stateOf({ working: ['archive'] }) });
  expect(failures()).toEqual({ prune: 'denied' });
  let writes = 0;
  for (let ms = 5_000; ms <= 600_000; ms += 5_000)
    writes +=
      report(next, ms, { state: failing }) + report(next, ms, { state: stateOf({ working: ['prune'] }) });
  expect(failures()).toEqual({});
  expect(writes).toBeLessThanOrEqual(20);
});

it('lowers the times after a listing, and drops those from the future', () => {
  const context = controllerOf();
  const stored = () => context.store.cluster()!.backups![0];
  report(context, 5 * HOUR, { lastBackupAt: START + 5 * HOUR });
  report(context, 9);
  expect(stored()).toMatchObject({ lastBackupAt: START, archivedUntil: START + 9, serviceSince: START + 9 });
  const earlier = { lastBackupAt: START - 1, archivedUntil: START };
  expect(report(context, 10, { ...earlier, state: stateOf() })).toBe(0);
  report(context, 11, { ...earlier, state: stateOf({ replacesTimes: true }) });
  expect(stored()).toMatchObject(earlier);
});

it('counts the time for a first verification from when verifying was turned on', () => {
  const context = controllerOf();
  const overdueAt = (ms: number) =>
    backupStatuses(context, ms, START + ms)[0]!.service!.verification!.overdueMs;
  report(context, 0);
  report(context, 100 * HOUR, { state: stateOf({ verifyEveryMs: 2 * HOUR }) });
  report(context, 103 * HOUR, { state: stateOf({ verifyEveryMs: 2 * HOUR }) });
  expect([overdueAt(104 * HOUR), overdueAt(105 * HOUR)]).toEqual([0, HOUR]);
  report(context, 105 * HOUR, { state: stateOf() });
  expect(overdueAt(200 * HOUR)).toBe(0);
});

it('keeps a failure to start until a service runs, and keeps no log for it', () => {
  const context = controllerOf();
  const fail = (n: number, location: string): void => {
    reportStartFailure(context, { target: idOf(n), location, reason: 'wrong key' }, START);
    settle(context);
  };
  const failed = () =>
    backupStatuses(context, 0, START).flatMap(({ location, startProblem }) => (startProblem ? location : []));
  fail(1, '/backups');
  fail(2, '/bakcups');
  expect([failed(), archiveTargets(context)]).toEqual([['/backups', '/bakcups'], []]);
  report(context, 1);
  expect(failed()).toEqual(['/bakcups']);
  fail(1, '/backups');
  expect(failed()).toEqual(['/backups', '/bakcups']);
  report(context, limits.BACKUP_START_FAILURE_MS);
  expect(failed()).toEqual([]);
  expect(context.store.cluster()!.backups).toMatchObject([{ target: idOf(0) }]);
});
