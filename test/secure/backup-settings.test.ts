/** The users, roles and settings of a backup, from one cluster into another. */
import { expect, it } from 'vitest';
import { planSettings, readSettings } from '../../src/backup/settings.ts';
import { CLIENT, InProcessCluster } from '../support/in-process-cluster.ts';
import { outcomeOf, SecureCluster } from '../support/secure-cluster.ts';
import { soon } from '../support/wait.ts';

/** The revisions differ between clusters, and grow with every change of a leader. */
const textOf = (settings: object): string => JSON.stringify({ ...settings, revisions: null });

it('restores passwords, tokens and settings, and skips those that the cluster cannot use', async () => {
  const source = await SecureCluster.start();
  const byToken = await source.user('ada', { rights: ['read', 'write'], keyspace: 'shop', prefix: '' });
  const byPassword = { username: 'ada', password: 'correct horse' };
  await source.accessCommand({ order: 'setPassword', name: 'ada', password: byPassword.password });
  await source.accessCommand({ order: 'setRate', of: 'user', name: 'ada', requests: 1_000, bytes: 0 });
  await source.connector().setAck(source.address('r1'), CLIENT, { keyspace: 'shop', ack: 'ACK_ALL' }, 5_000);
  await source
    .connector()
    .moves(source.address('r1'), CLIENT, { order: 'MOVES_CONFIGURE', settings: { perNode: 5 } }, 5_000);
  const text = JSON.stringify(await readSettings(source.client('r1')));
  expect(textOf(await readSettings(source.client('r1')))).toBe(textOf(JSON.parse(text)));
  expect(source.audit('r1').match(/exportPolicy/g)).toHaveLength(1);
  expect(await outcomeOf(readSettings(source.client('r1', byToken)))).toMatch(/^PERMISSION_DENIED/);
  const saved = JSON.parse(text);
  expect(saved.revisions.access).toBe((await source.accessCommand({ order: 'revision' })).revision);

  const target = await SecureCluster.start();
  const db = target.client('r1');
  await target
    .connector()
    .moves(target.address('r1'), CLIENT, { order: 'MOVES_CONFIGURE', settings: { perNode: 3 } }, 5_000);
  const plan = await planSettings(
    db,
    { ...saved, moves: { ...saved.moves, leaderZone: 'mars', ignoreSickNodes: true } },
    { overwrite: false },
  );
  expect(plan.lines).toEqual([
    'Set the acknowledgement level of keyspace "shop" to all.',
    'Keep the number of moves per node at 3: it was set here. The backup has 5.',
    'Skip the leader zone: no node is in zone "mars".',
    'Set the ignoring of sick nodes to true.',
    'Add role ada.',
    'Add user ada.',
    `Add token ${saved.access.tokens[0].id} of user ada.`,
    'Add the rate limit of user "ada".',
  ]);
  expect(plan.changes).toBe(6);
  expect(await outcomeOf(target.accessCommand({ order: 'whoami' }, byToken))).toMatch(/^UNAUTHENTICATED/);
  await target.accessCommand({ order: 'addRole', name: 'meanwhile' });
  await plan.apply();
  await target.client('r1', byPassword).keyspace('shop').put('k', 1);
  expect(await target.client('r1', byToken).keyspace('shop').get('k')).toBe(1);
  expect(await outcomeOf(target.client('r1', byToken).get('k'))).toMatch(/^PERMISSION_DENIED/);
  await target.waitForAuditLine('r1', (line) => JSON.stringify(line).includes('replacePolicy'));
  expect(target.audit('r1')).not.toContain('scrypt');

  await target.accessCommand({ order: 'removeRole', name: 'meanwhile' });
  await (await planSettings(db, saved, { overwrite: true })).apply();
  await soon(async () => {
    const settings = await readSettings(db);
    const { revocations, ...access } = settings.access!;
    expect(revocations).toMatchObject([{ holder: 'role meanwhile' }]);
    expect(textOf({ ...settings, access })).toBe(textOf(saved));
  });

  const [admin, ada] = saved.access.users;
  const costly = {
    ...saved.access,
    users: [admin, { ...ada, password: ada.password.replace('32768', '1073741824') }],
  };
  for (const malformed of [
    null,
    {},
    { ...saved, acks: { cluster: 'x' } },
    { ...saved, moves: {} },
    { ...saved, access: costly },
  ])
    await expect(planSettings(db, malformed, { overwrite: true })).rejects.toThrow('cannot be restored');

  const open = new InProcessCluster();
  await open.router('r1');
  await open.startNodes(['r1']);
  await open.waitUntilSettled('r1');
  expect((await readSettings(open.client('r1'))).access).toBeNull();
  expect((await planSettings(open.client('r1'), saved, { overwrite: false })).lines.at(-1)).toMatch(
    /^Skip users.* is open/,
  );
});
