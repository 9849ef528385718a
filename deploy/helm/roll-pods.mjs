/**
 * The Helm chart's upgrade hook. Replaces the outdated pods of some StatefulSets one at a time: waits for `ringkeep upgrade check`,
 * deletes the pod, and waits until its replacement is ready. It keeps no state, so it can be run again after a failure.
 *
 *   node roll-pods.mjs SERVICE_ACCOUNT_DIRECTORY STATEFUL_SET...
 *
 * The RINGKEEP_* environment variables name the cluster and an administrator's credentials.
 * INVARIANT: a running pod is deleted only after its check has passed, and while every updated pod is ready.
 */
import { spawnSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { request } from 'node:https';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { setTimeout as delay } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';

const RINGKEEP = fileURLToPath(new URL('../../bin/ringkeep.js', import.meta.url));
const POLL_MS = 1_000;
const REQUEST_TIMEOUT_MS = 30_000;

const [accountDirectory, ...setNames] = process.argv.slice(2);
const readAccountFile = (name) => readFileSync(join(accountDirectory, name), 'utf8').trim();

/** Calls the Kubernetes API for an object of this namespace. Resolves with null if the object does not exist. */
async function callApi(method, group, path, body = '') {
  const options = {
    method,
    host: process.env.KUBERNETES_SERVICE_HOST,
    port: process.env.KUBERNETES_SERVICE_PORT,
    path: `/${group}/namespaces/${readAccountFile('namespace')}/${path}`,
    ca: readAccountFile('ca.crt'),
    headers: {
      // Kubernetes replaces the token while the pod runs.
      authorization: `Bearer ${readAccountFile('token')}`,
      'content-type': 'application/json',
      'content-length': Buffer.byteLength(body),
    },
    agent: false,
    signal: AbortSignal.timeout(REQUEST_TIMEOUT_MS),
  };
  const response = await new Promise((resolve, reject) =>
    request(options, resolve).on('error', reject).end(body),
  );
  const reply = await text(response);
  if (response.statusCode === 404) return null;
  if (response.statusCode >= 300)
    throw new Error(`${method} ${path} failed with ${response.statusCode}: ${reply}`);
  return JSON.parse(reply);
}

/** Resolves with the state of each pod that a StatefulSet should have. */
async function readPods(setName) {
  const set = await callApi('GET', 'apis/apps/v1', `statefulsets/${setName}`);
  if (set === null) throw new Error(`there is no StatefulSet ${setName}`);
  // Until Kubernetes has seen the change, `updateRevision` is that of the previous template.
  const isObserved = set.status.observedGeneration >= set.metadata.generation;
  const names = Array.from({ length: set.spec.replicas }, (_, ordinal) => `${setName}-${ordinal}`);
  return Promise.all(
    names.map(async (name) => {
      const pod = await callApi('GET', 'api/v1', `pods/${name}`);
      if (!isObserved || pod === null || pod.metadata.deletionTimestamp)
        return { name, isOutdated: false, isReady: false };
      const { conditions = [], containerStatuses = [] } = pod.status;
      return {
        name,
        uid: pod.metadata.uid,
        isOutdated: pod.metadata.labels['controller-revision-hash'] !== set.status.updateRevision,
        hasStarted: containerStatuses.some(({ started }) => started),
        isReady: conditions.some(({ type, status }) => type === 'Ready' && status === 'True'),
      };
    }),
  );
}

/**
 * Returns the pod to replace now, or the pod to wait for, or neither if all are updated and ready. Pods that are not ready go
 * first: after a failed upgrade, the check of any other pod would wait for them forever.
 */
function nextStep(pods) {
  // After a failed install, no replacement can become ready until all the pods that never started are replaced.
  const unstarted = pods.find(({ isOutdated, hasStarted }) => isOutdated && !hasStarted);
  if (unstarted !== undefined) return { replaced: unstarted };
  const awaited = pods.find(({ isOutdated, isReady }) => !isOutdated && !isReady);
  if (awaited !== undefined) return { awaited };
  const outdated = pods.filter(({ isOutdated }) => isOutdated);
  return { replaced: outdated.find(({ isReady }) => !isReady) ?? outdated[0] };
}

async function replace({ name, uid, hasStarted }) {
  // A container that has not started serves nothing, and the cluster may not even know it.
  if (hasStarted) {
    const args = [RINGKEEP, 'upgrade', 'check', name, '--wait'];
    const { status } = spawnSync(process.execPath, args, { stdio: 'inherit' });
    if (status !== 0)
      throw new Error(`\`ringkeep upgrade check ${name}\` failed, so the pod was not deleted`);
  }
  await callApi('DELETE', 'api/v1', `pods/${name}`, JSON.stringify({ preconditions: { uid } }));
  console.log(`Deleted ${name}.`);
}

async function rollPods() {
  let reported = '';
  for (;;) {
    const { awaited, replaced } = nextStep((await Promise.all(setNames.map(readPods))).flat());
    if (replaced !== undefined) await replace(replaced);
    else if (awaited === undefined) return console.log('All pods are up to date and ready.');
    else if (awaited.name !== reported) console.log(`Waiting until ${awaited.name} is ready.`);
    reported = awaited?.name;
    await delay(POLL_MS);
  }
}

try {
  if (setNames.length === 0)
    throw new Error('usage: node roll-pods.mjs SERVICE_ACCOUNT_DIRECTORY STATEFUL_SET...');
  await rollPods();
} catch (error) {
  console.error(error.message);
  process.exitCode = 1;
}
