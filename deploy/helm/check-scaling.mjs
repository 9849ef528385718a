/**
 * The Helm chart's hook before an upgrade or a rollback. Fails if the new sizes would remove a node that is not drained.
 *
 *   node check-scaling.mjs SERVICE_ACCOUNT_DIRECTORY STATEFUL_SET=NEW_SIZE...
 *
 * The RINGKEEP_* environment variables name the cluster and an administrator's credentials.
 * INVARIANT: it contacts the cluster only if nodes would be removed, so an upgrade can repair a cluster that is down.
 */
import { spawnSync } from 'node:child_process';
import { callApi, RINGKEEP, runHook } from './hook.mjs';

/** Resolves with the pods that a StatefulSet has now, and would not have at its new size. */
async function removedPods(argument) {
  const [name, size] = argument.split('=');
  const set = await callApi('GET', 'apis/apps/v1', `statefulsets/${name}`);
  return Array.from({ length: set?.spec.replicas ?? 0 }, (_, at) => `${name}-${at}`).slice(Number(size));
}

/** Returns the nodes that have replicas or may get some. Returns null if the cluster does not say. */
function undrainedNodes() {
  const { status, stdout } = spawnSync(process.execPath, [RINGKEEP, 'status', '--json'], {
    stdio: ['ignore', 'pipe', 'inherit'],
    maxBuffer: Number.POSITIVE_INFINITY,
  });
  if (status !== 0) return null;
  const { nodes, partitions } = JSON.parse(stdout);
  if (partitions.length === 0) return null;
  return new Set([
    ...nodes.filter(({ alive, leaving }) => alive && !leaving).map(({ id }) => id),
    ...partitions.flatMap(({ voters, previousVoters, learners }) => [
      ...voters,
      ...previousVoters,
      ...learners,
    ]),
  ]);
}

async function checkScaling(sizes) {
  const removed = (await Promise.all(sizes.map(removedPods))).flat();
  if (removed.length === 0) return console.log('No node is removed.');
  const undrained = undrainedNodes();
  if (undrained === null)
    throw new Error(
      `Nothing was changed, because the cluster does not say whether ${removed.join(', ')} may be removed. ` +
        'Repair it first. If it has never formed, pass --no-hooks to helm.',
    );
  const needed = removed.filter((id) => undrained.has(id));
  if (needed.length > 0)
    throw new Error(
      `Nothing was changed, because this would remove nodes that are not drained: ${needed.join(', ')}. ` +
        'Run `ringkeep drain` for each of them first, or keep node.perZone and zones as they are. ' +
        'After a refused rollback, Helm accepts only another rollback, such as one to the revision that is running.',
    );
  console.log(`These nodes are drained, and may be removed: ${removed.join(', ')}.`);
}

await runHook('STATEFUL_SET=NEW_SIZE...', checkScaling);
