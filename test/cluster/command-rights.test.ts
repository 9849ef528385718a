/**
 * A command needs no more rights than its SDK call. The SDK's other calls, those of `admin`, need `administer` on the
 * cluster, which is the highest right.
 */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { buildProgram } from '../../src/cli/main.ts';
import { startWithUsers } from '../support/cluster-users.ts';
import { commandPath, leavesOf } from '../support/command-tree.ts';
import { pretendTerminal } from '../support/in-process-command.ts';
import { soon } from '../support/wait.ts';

/** The least grants of some SDK calls (docs/reference/rights.md), and their commands. They run in this order. */
const CASES: readonly (readonly [grants: readonly string[], commands: readonly string[]])[] = [
  [[], ['keyspaces', 'queue list', 'group list', 'whoami']],
  [
    ['write --prefix k'],
    [
      'put k 1',
      'del k1',
      'del k1 k2 --yes',
      'batch FILE',
      'batch FILE --transaction',
      'import FILE --key key',
    ],
  ],
  [
    ['read --prefix k'],
    [
      'can USER get k',
      'get k',
      'get k --read quorum',
      'get k --read stale',
      'scan k',
      'scan k --keys',
      'scan k --count',
    ],
  ],
  [['read,watch --prefix k'], ['watch k --snapshot --limit 1']],
  [['administer --prefix k'], ['salt k --copies 1', 'unsalt k']],
  [
    ['read,write --prefix k'],
    ['incr kn', 'add kn', 'expire k 1h', 'persist k', 'put k 2 --if-exists', 'clear k --yes'],
  ],
  [['write --keyspace own'], ['import FILE --key key --keyspace own']],
  [
    ['read --keyspace own'],
    ['export - --keyspace own --no-snapshot', 'export - --keyspace own --no-snapshot --values-only'],
  ],
  [['administer --keyspace own'], ['ack all --keyspace own', 'ack --unset --keyspace own']],
  [
    ['send --queue q'],
    [
      'queue send q 1',
      'queue pause q',
      'queue resume q',
      'queue schedule q s 1 --cron @daily',
      'queue unschedule q s',
    ],
  ],
  [
    ['inspect --queue q'],
    [
      'queue list',
      'queue show q',
      'queue schedules q',
      'queue dead q',
      'export - --keyspace @queue:q --no-snapshot',
    ],
  ],
  [['read --keyspace @queue:q --prefix dead:'], ['queue dead q']],
  [
    ['send,inspect --queue q'],
    [
      'queue send q 1 --key a',
      'queue cancel q --key a',
      'queue retry q --all',
      'queue discard q --all --yes',
    ],
  ],
  [['read --keyspace @group:g --prefix dead:'], ['group dead g']],
  [
    ['inspect --group g', 'watch --prefix k'],
    ['group list', 'group show g'],
  ],
  [['consume --group g', 'watch --prefix k'], ['group reset g --yes']],
  [['consume --group g'], ['group retry g --all', 'group discard g --all --yes', 'group delete g --yes']],
  [['administer --all-keyspaces'], ['status', 'hot', 'slow', 'transactions', 'top --count 1', 'ack']],
];

it('has a case for every command that reads or writes data', async () => {
  const { commands } = await buildProgram(['node', 'ringkeep'], () => {});
  const paths = commands
    .filter((command) => command.helpGroup() === 'Read and write data:')
    .flatMap(leavesOf)
    .map(commandPath);
  const lines = CASES.flatMap(([, own]) => own);
  expect(paths).toContain('queue pause');
  expect(paths.filter((path) => !lines.some((line) => `${line} `.startsWith(`${path} `)))).toEqual([]);
});

it('runs each command with the least rights of its call', async () => {
  const { admin, addUser, directory } = await startWithUsers();
  const file = join(directory, 'lines.jsonl');
  writeFileSync(file, '{"type":"put","key":"k3","value":1}\n');
  const consumer = admin.consume('k', () => {}, { group: 'g' });
  await soon(async () => expect(await admin.group('g').stats()).not.toBeNull());
  await consumer.close();
  // Progress bars make requests of their own.
  pretendTerminal('stderr');
  for (const [at, [grants, commands]] of CASES.entries()) {
    const { run } = await addUser(`user${at}`, ...grants);
    for (const line of commands) {
      const outcome = await run(
        `${line.replace('USER', `user${at}`).replace('FILE', file)} --timeout 60s`,
      ).then(({ status }) => status, String);
      expect.soft(outcome, line).toBe(0);
    }
  }
  const { run } = await addUser('stranger');
  for (const line of [
    'queue pause q',
    'queue resume q',
    'queue show q',
    'queue dead q',
    'group reset g --yes',
  ])
    await expect(run(line), line).rejects.toMatchObject({ code: 'PERMISSION_DENIED' });
});
