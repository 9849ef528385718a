/** `ringkeep backup` as a process: the commands of the manual as they are written, terminals, signals and throttling. */
import { spawn } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { chmodSync, readdirSync, readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { expect, it, onTestFinished } from 'vitest';
import { contentOf } from '../support/backup-command.ts';
import { type OperatedCluster, openCluster } from '../support/cluster.ts';
import { runProgram } from '../support/command.ts';
import { requirePackages } from '../support/programs.ts';
import { ShellUser } from '../support/shell-user.ts';
import { ROOT } from '../support/user-project.ts';
import { soon } from '../support/wait.ts';

const EXAMPLE_TIME = '2026-12-30T07:18:04.514Z';

/** Returns the lines of a page's shell examples. */
const commandsIn = (page: string): string[] =>
  [...readFileSync(join(ROOT, page), 'utf8').matchAll(/```sh\n(.*?)```/gs)].flatMap(([, block]) =>
    block!.trim().split(/\n */),
  );

/** A user who types whole command lines, with `ringkeep` on the PATH. */
class Operator extends ShellUser {
  constructor({ url }: OperatedCluster) {
    super();
    requirePackages('bsdutils', 'openssl');
    const script = `#!/bin/sh\nexec '${process.execPath}' '${join(ROOT, 'bin/ringkeep.js')}' "$@"\n`;
    chmodSync(this.write('ringkeep', script), 0o755);
    Object.assign(this.env, { PATH: `${this.home}:${process.env.PATH}`, RINGKEEP_URL: url });
  }

  /** Runs a line in a terminal, answers its question, and resolves with the output. */
  async type(line: string, { answer = 'y', status = 0, url = this.env.RINGKEEP_URL } = {}): Promise<string> {
    const options = { cwd: this.home, env: { ...this.env, RINGKEEP_URL: url }, input: `${answer}\n` };
    const result = await runProgram('script', ['-qec', line, '/dev/null'], options);
    expect(result.status, `${line}\n${result.stdout}`).toBe(status);
    return result.stdout;
  }

  /** Starts a line. The returned function interrupts it, and resolves with how it has ended. */
  start(line: string): () => Promise<{ status: number | null; stderr: string }> {
    const child = spawn('sh', ['-c', `exec ${line}`], {
      cwd: this.home,
      env: this.env,
      stdio: ['ignore', 'ignore', 'pipe'],
    });
    onTestFinished(() => void child.kill('SIGKILL'));
    const ended = Promise.all([once(child, 'exit'), text(child.stderr)]);
    return async () => {
      child.kill('SIGINT');
      const [[status], stderr] = await ended;
      return { status, stderr };
    };
  }
}

it('runs every command of the manual', async () => {
  const lines = commandsIn('docs/operate/backup.md');
  // The restores come while the service runs, before its target is pruned and retired.
  const serviceAt = lines.findIndex((line) => line.startsWith('ringkeep backup run'));
  lines.splice(serviceAt + 1, 0, ...commandsIn('docs/operate/restore.md'));
  const next = (): string => lines.shift()!;
  const cluster = await openCluster({ partitions: 6, replicationFactor: 1 });
  const db = cluster.connect();
  const users = db.keyspace('users');
  await users.putMany(Array.from({ length: 40 }, (_, at) => [`user${at}`, at]));
  const before = await contentOf(db);
  const operator = new Operator(cluster);
  const list = () => operator.json('backup list --from offsite');
  const waitForArchive = (time = Date.now()) =>
    soon(async () => expect(Date.parse((await list()).periods.at(-1).until)).toBeGreaterThan(time));

  expect(await operator.type(next())).toContain('Stored the full backup');
  expect(await operator.type(next())).toMatch(/Z +full +40 /);
  await operator.type(next());
  const [, name, value] = /^export (\w+)=(\S+)$/.exec(next())!;
  operator.env[name!] = value;
  const stopService = operator.start(next());
  await waitForArchive();
  expect(await operator.type(lines.pop()!)).toContain('All are intact');
  expect(await operator.ok('status')).toContain(join(operator.home, 'offsite'));

  // Keys are deleted by mistake.
  await users.clear('user1');
  await waitForArchive();
  const [, moment] = /11 deletes in .* users +"user1" +--until (\S+)/.exec(await operator.type(next()))!;
  const atMoment = (): string => next().replace(EXAMPLE_TIME, moment!);
  expect(await operator.type(atMoment())).toContain('Restored 40 keys.');
  expect(await operator.type(next())).toContain('user17');
  expect(await operator.type(atMoment())).toContain('Restored 11 keys, and kept 29 keys');
  const content = await contentOf(db);
  expect(content).toEqual({ ...before, 'users-before': before.users });
  await waitForArchive();

  // The cluster is gone.
  const other = await openCluster({ nodes: 1, partitions: 2 });
  await operator.type(next(), { url: other.url });
  expect(await contentOf(other.connect())).toEqual(content);

  // Partitions have lost their only replica, and the service has backed them up empty.
  const lost = cluster.leaderOf('user0');
  await lost.kill();
  const hint = /ringkeep backup restore .*--partitions (\S+).*/.exec(
    await operator.ok(`recover ${lost.id} --allow-empty --yes`),
  )!;
  await soon(async () => expect((await list()).backups).toHaveLength(2));
  await waitForArchive();
  expect(await operator.ok('backup list --from offsite')).toMatch(
    /Any moment.*\nOnly the moments of backups.*\nAny moment/,
  );
  const drill = next().replace('3,5', hint[1]!);
  expect(drill).toBe(hint[0].replace('LOCATION', 'offsite'));
  await operator.type(drill);
  expect(await contentOf(db)).toEqual(content);
  expect(await stopService()).toEqual({
    status: 0,
    stderr: expect.stringContaining('period_not_restorable'),
  });

  // The backup is damaged.
  const { backups, encrypted } = await list();
  expect(encrypted).toBe(true);
  const folder = join(operator.home, 'offsite/data', backups[0].id);
  for (const file of readdirSync(folder)) if (file.endsWith('.rows')) rmSync(join(folder, file));
  await operator.type('ringkeep backup verify --from offsite', { status: 1 });
  await other.clear();
  expect(await operator.type(next(), { url: other.url, status: 3 })).toMatch(
    /\.rows is missing: \d+ keys? of partition/,
  );
  await operator.ok('backup create --to offsite --full');

  expect(await operator.type(next())).toContain('3 backups are kept');
  expect(await operator.type(next())).toContain('has forgotten');
  expect(lines).toEqual([]);
});

it('throttles, shows progress, and resumes after Ctrl-C', async () => {
  const cluster = await openCluster({ nodes: 1, partitions: 1 });
  const db = cluster.connect();
  const values = Array.from({ length: 400 }, (_, at): [string, Buffer] => [`key${at}`, randomBytes(16_384)]);
  await db.putMany(values);
  const operator = new Operator(cluster);

  const stopBackup = operator.start('ringkeep backup create --to bk --rate 1MiB');
  await soon(() =>
    expect(readdirSync(join(operator.home, 'bk'), { recursive: true }).join()).toContain('.keys'),
  );
  expect(await stopBackup()).toEqual({
    status: 130,
    stderr: expect.stringContaining('repeat the command to resume'),
  });
  const [interrupted] = (await operator.json('backup list --from bk')).unfinished;
  const startedAt = performance.now();
  const resumed = await operator.type('ringkeep backup create --to bk --rate 2MiB');
  expect(performance.now() - startedAt).toBeGreaterThan(2_000);
  expect(resumed).toMatch(
    new RegExp(`resuming the unfinished backup ${interrupted.id}.* keys, .*Stored the full backup`, 's'),
  );

  await db.clear('');
  expect(await operator.type('ringkeep backup restore --from bk', { answer: 'n', status: 1 })).toContain(
    'Nothing was restored',
  );
  expect(await db.count()).toBe(0);
  const stopRestore = operator.start('ringkeep backup restore --from bk --yes --rate 128KiB');
  await soon(async () => expect(await db.count()).toBeGreaterThan(0));
  const { status, stderr } = await stopRestore();
  expect([status, (await db.count()) < values.length]).toEqual([130, true]);
  const [, advised] = /repeat the command with (--until \S+ --overwrite)\n/.exec(stderr)!;
  expect(await operator.type(`ringkeep backup restore --from bk --rate 4MiB ${advised}`)).toMatch(
    /\[#+\.*\] \d+ %/,
  );
  const restored = await db.getMany<Uint8Array>(values.map(([key]) => key));
  expect(values.filter(([, value], at) => !value.equals(restored[at]!))).toEqual([]);
});

it('reports errors as JSON with their exit statuses, and reads a target while its cluster is down', async () => {
  const cluster = await openCluster({ nodes: 1, partitions: 1 });
  const operator = new Operator(cluster);
  await operator.ok('backup create --to bk');
  await cluster.close();
  expect(await operator.json('backup verify --from bk')).toMatchObject({ ok: true });
  for (const [call, status, code] of [
    ['create --to new --connect-timeout 500', 1, 'UNAVAILABLE'],
    ['restore --from bk --connect-timeout 500', 1, 'UNAVAILABLE'],
    ['verify --from new', 4, 'INVALID_ARGUMENT'],
    ['prune --from bk --keep 7days', 2, 'INVALID_ARGUMENT'],
  ] as const) {
    const result = await operator.run(`backup ${call} --json`);
    expect([result.status, result.stdout, JSON.parse(result.stderr).error.code], call).toEqual([
      status,
      '',
      code,
    ]);
  }
});
