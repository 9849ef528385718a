import { expect, it } from 'vitest';
import { confirmWrites, controllerOf } from '../../../../test/support/fixtures/controller-context.ts';
import * as limits from '../../../common/limits.ts';
import type { BackupTargetReport } from '../../../wire/protocol/index.ts';
import {
  archiveTargets,
  backupStatuses,
  forgetBackups,
  reportBackup,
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
