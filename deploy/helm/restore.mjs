/**
 * The Helm chart's restore Job. Waits for the new cluster, and restores the backups of a lost one into it.
 *
 *   node restore.mjs SERVICE_ACCOUNT_DIRECTORY OPTION_OF_BACKUP_RESTORE...
 *
 * The RINGKEEP_* environment variables name the cluster, an administrator's credentials and the backup key. JOB_UID identifies
 * the Job. The ConfigMap `restore` records the progress. Helm does not own it, so it outlasts upgrades and rollbacks. The backup
 * service's container needs its entry `finishedAt`, and so starts only after the restore.
 * INVARIANT: it writes only to a cluster without keys, or continues what another pod of the same Job has begun.
 * INVARIANT: it never deletes or replaces a key, and never writes to a cluster whose restore has finished.
 */
import { spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { createInterface } from 'node:readline';
import { setTimeout as delay } from 'node:timers/promises';
import { callApi, RINGKEEP, runHook } from './hook.mjs';

const RECORD = 'restore';
const POLL_MS = 2_000;
/** The exit status of a restore that has succeeded, but has lost something. */
const EXIT_LOSSES = 3;

/** Returns the output of a command, or null if it fails. */
function ask(...args) {
  const { status, stdout } = spawnSync(process.execPath, [RINGKEEP, ...args], {
    stdio: ['ignore', 'pipe', 'inherit'],
    encoding: 'utf8',
    maxBuffer: Number.POSITIVE_INFINITY,
  });
  return status === 0 ? stdout : null;
}

/** Resolves with the cluster's id, and whether it has keys, once all its partitions answer. */
async function awaitCluster() {
  for (;;) {
    const { clusterId } = JSON.parse(ask('status', '--json') ?? '{}');
    const keyspaces = clusterId ? ask('keyspaces') : null;
    const keys = keyspaces === null ? null : ask('scan', '--limit=1');
    if (keys !== null) return { clusterId, hasKeys: (keyspaces + keys).trim() !== '' };
    console.log('Waiting until the cluster has formed.');
    await delay(POLL_MS);
  }
}

async function saveRecord(data) {
  const body = JSON.stringify({ metadata: { name: RECORD }, data });
  if ((await callApi('PUT', 'api/v1', `configmaps/${RECORD}`, body)) === null)
    await callApi('POST', 'api/v1', 'configmaps', body);
}

/** Returns the options that complete an interrupted restore with the state that it began with. */
function optionsToContinue(options, moment) {
  const continuing = [...options, '--keep-existing', '--merge-managed'];
  const plan = spawnSync(process.execPath, [RINGKEEP, 'backup', 'restore', ...continuing, '--dry-run'], {
    encoding: 'utf8',
  });
  // The latest state moves on if the old cluster's backup service still runs.
  if (momentIn(plan.stdout) === moment) return continuing;
  // A relative --until moves on as well, and the option may be given only once.
  const others = continuing.filter(
    (word, at) => !/^--until(=|$)/.test(word) && continuing[at - 1] !== '--until',
  );
  return [...others, `--until=${moment}`];
}

/** Returns the moment that the text of a plan names. */
function momentIn(text) {
  return /^Restore the state.* as of (\S+Z)/m.exec(text)?.[1];
}

/** Runs `ringkeep backup restore`, and calls `onPlan` with the moment that it restores. Rejects unless it succeeds. */
async function runRestore(options, onPlan) {
  const child = spawn(process.execPath, [RINGKEEP, 'backup', 'restore', ...options, '--yes'], {
    stdio: ['ignore', 'pipe', 'inherit'],
  });
  const exited = once(child, 'exit');
  process.once('SIGTERM', () => child.kill());
  try {
    for await (const line of createInterface(child.stdout)) {
      console.log(line);
      if (momentIn(line) !== undefined) await onPlan(momentIn(line));
    }
  } catch (error) {
    child.kill();
    throw error;
  }
  const [status] = await exited;
  if (status !== 0 && status !== EXIT_LOSSES)
    throw new Error(
      'The restore has not finished. See "If the restore fails" in docs/operate/total-loss.md.',
    );
}

async function restoreOnce(options) {
  const { clusterId, hasKeys } = await awaitCluster();
  const saved = (await callApi('GET', 'api/v1', `configmaps/${RECORD}`))?.data;
  const earlier = saved?.clusterId === clusterId ? saved : undefined;
  if (earlier?.finishedAt !== undefined)
    return console.log(
      `Nothing was changed, because the state of ${earlier.moment} was already restored at ${earlier.finishedAt}.`,
    );
  const record = { clusterId, job: process.env.JOB_UID };
  if (hasKeys && !(record.job && earlier?.job === record.job))
    throw new Error(
      'Nothing was restored, because the cluster has keys. If it is in use, remove the values under "restore" and upgrade, ' +
        'which also starts the backup service. Otherwise uninstall the release, delete its data volumes, and install it again.',
    );
  if (hasKeys) console.log(`Continuing the interrupted restore of ${earlier.moment}.`);
  await runRestore(hasKeys ? optionsToContinue(options, earlier.moment) : options, (moment) =>
    saveRecord(Object.assign(record, { moment })),
  );
  await saveRecord({ ...record, finishedAt: new Date().toISOString() });
  console.log('The restore has finished. Applications may start.');
}

await runHook('OPTION_OF_BACKUP_RESTORE...', restoreOnce);
