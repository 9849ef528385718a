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
import { setTimeout as delay } from 'node:timers/promises';
import { callApi, RINGKEEP, runHook } from './hook.mjs';

const POLL_MS = 1_000;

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

async function rollPods(setNames) {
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

await runHook('STATEFUL_SET...', rollPods);
