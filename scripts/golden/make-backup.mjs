/**
 * Makes test/golden/backups/format-N: a plain and an encrypted target of one secure cluster, each with a full backup, an
 * incremental one and an archive. manifest.json lists the keys that were written before each of four moments.
 *
 *     npm run build && node scripts/golden/make-backup.mjs N
 *
 * Run it once for each number of the backup format (FORMAT in src/backup/files/envelope.ts). It refuses to replace a sample.
 */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { cpSync, existsSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { basename, join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { connect } from '../../dist/client/index.js';
import { PROTOCOL_MAX, TTL_MS_MAX } from '../../dist/common/limits.js';
import { GoldenCluster, NODES, ROOT } from './cluster.mjs';
import { entries, note, noteExpiry, put, putBasics } from './contents.mjs';

const KEY = 'a public key, for tests only';
const PASSWORD = 'a public password, for tests only';
const TARGETS = ['plain', 'encrypted'];
/** Separates a moment from the writes before and after it. */
const QUIET_MS = 100;

const format = Number(process.argv[2]);
const folder = join(ROOT, `test/golden/backups/format-${format}`);
if (!Number.isInteger(format)) throw new Error('name the number of the format');
if (existsSync(folder)) throw new Error(`${folder} exists: a golden sample is never replaced`);

const cluster = new GoldenCluster('backups', {
  checkout: ROOT,
  protocol: PROTOCOL_MAX,
  partitions: 4,
  nodeFlags: [],
});
const certs = join(cluster.directory, 'certs');
const keyFile = join(cluster.directory, 'key');
const services = [];
const moments = {};

function flagsOf(direction, target) {
  return [direction, join(cluster.directory, target), ...(target === 'plain' ? [] : ['--key-file', keyFile])];
}

/** Waits until the archives of both targets reach the present. */
async function waitForArchives() {
  const now = Date.now();
  for (const target of TARGETS) {
    const list = () => JSON.parse(cluster.run(['backup', 'list', ...flagsOf('--from', target), '--json']));
    while (!(Date.parse(list().periods.at(-1)?.until) > now)) await delay(500);
  }
}

/** Notes what the cluster holds now. A restore gives new versions. */
async function noteMoment(name) {
  await delay(QUIET_MS);
  moments[name] = {
    time: new Date().toISOString(),
    entries: entries.map(({ version: _, ...entry }) => entry),
  };
  await delay(QUIET_MS);
}

/** Writes eight keys of two keyspaces in one transaction. */
async function transact(db, value) {
  const places = [db, db.keyspace('accounts')].flatMap((space) =>
    [...'abcd'].map((key) => [space, `account:${key}`]),
  );
  await db.transaction((tx) => {
    for (const [space, key] of places) (space === db ? tx : tx.keyspace('accounts')).put(key, value);
  });
  const found = await Promise.all(places.map(([space, key]) => space.getEntry(key)));
  if (new Set(found.map(({ partition }) => partition)).size < 2)
    throw new Error('the keys share one partition');
  for (const [space, key] of places) note(space, key, { value });
}

async function addToSalted(db, times, total) {
  for (let count = 0; count < times; count++) await db.add('salted');
  note(db, 'salted', { counter: `${total}` });
}

async function fill() {
  writeFileSync(keyFile, KEY);
  for (const args of [['init'], ['router', 'router'], ...NODES.map((name) => ['node', name])])
    cluster.run(['certs', ...args, '--dir', certs]);
  const [ca, cert, key] = ['ca.crt', 'user-admin.crt', 'user-admin.key'].map((name) => join(certs, name));
  const url = await cluster.start({ certs });
  const db = connect(url, {
    tls: { ca: readFileSync(ca), cert: readFileSync(cert), key: readFileSync(key) },
  });
  await db.ready({ timeoutMs: 60_000 });
  const signedIn = ['--url', url, '--tls-ca', ca, '--tls-cert', cert, '--tls-key', key];
  const admin = (call, input) => cluster.run([...call.split(' '), ...signedIn], input).trim();

  await putBasics(db);
  await db.admin.saltCounter('salted', { copies: 2 });
  await addToSalted(db, 12, 12);
  admin('role add shop');
  admin('role allow shop read,write --prefix user:');
  admin('user add ada --role shop --password-file -', PASSWORD);
  await noteMoment('full');
  for (const target of TARGETS) {
    const args = ['backup', 'run', ...flagsOf('--to', target), '--archive-every', '1s', ...signedIn];
    const env = { PATH: process.env.PATH, HOME: cluster.directory };
    services.push(
      spawn(process.execPath, [join(ROOT, 'bin/ringkeep.js'), ...args], {
        env,
        stdio: ['ignore', 'pipe', 'inherit'],
      }),
    );
    await once(services.at(-1).stdout, 'data');
  }
  await waitForArchives();

  await transact(db, 'first');
  await db.delete('fraction');
  note(db, 'fraction', { absent: true });
  await db.expire('true', TTL_MS_MAX);
  await noteExpiry(db, 'true');
  await noteMoment('archived');

  await put(db, 'user:2', 'in the incremental backup', { value: 'in the incremental backup' });
  await addToSalted(db, 5, 17);
  await noteMoment('incremental');
  for (const target of TARGETS) cluster.run(['backup', 'create', ...flagsOf('--to', target), ...signedIn]);
  await waitForArchives();

  await transact(db, 'second');
  await addToSalted(db, 3, 20);
  await db.admin.unsalt('salted');
  // Only the archive has this token.
  const token = admin('token create ada --forever --note test-only');
  await waitForArchives();
  await db.delete('user:2');
  note(db, 'user:2', { absent: true });
  await noteMoment('latest');
  await waitForArchives();
  db.destroy();
  for (const service of services) service.kill('SIGTERM');
  await Promise.all(services.map((service) => once(service, 'exit')));
  return { key: KEY, password: PASSWORD, token };
}

try {
  const testOnlyCredentials = await fill();
  if (readFileSync(join(cluster.directory, 'plain/ringkeep-backup'))[4] !== format)
    throw new Error(`this build does not write format ${format}`);
  const filter = (path) => basename(path) !== '.tmp';
  for (const target of TARGETS)
    cpSync(join(cluster.directory, target), join(folder, target), { recursive: true, filter });
  const text = JSON.stringify({ format, testOnlyCredentials, moments }).replaceAll(
    '{"keyspace"',
    '\n  {"keyspace"',
  );
  writeFileSync(join(folder, 'manifest.json'), `${text}\n`);
  console.log(folder);
} finally {
  for (const service of services) service.kill('SIGKILL');
  await cluster.stop('SIGKILL');
  rmSync(cluster.directory, { recursive: true, force: true });
}
