/**
 * Faults of processes of a cluster that runs already and belongs to somebody else: those of this machine are paused, killed, asked to
 * end. Nobody here starts them again: `ringkeep up` does, or whatever else watches over them.
 * INVARIANT: a process is signalled only while it surely is the one that the cluster tells of (local-process.ts).
 */
import { RingkeepError } from '#src/common/errors.ts';
import { type ExternalCluster, type ExternalMember, waitForProcessState } from '../cluster/index.ts';
import { type ActiveFault, type FaultDriver, pickNode } from './fault.ts';

/** A node that is asked to end hands over for some seconds. */
const CONFIRM_MS = 20_000;

/** A fault of a cluster that runs already. */
export type ExternalDriver = FaultDriver<ExternalCluster, ExternalCluster>;

/** Why no node can be signalled; null: some can. */
function missingNodes({ nodes }: ExternalCluster): string | null {
  if (nodes.some(({ running }) => running)) return null;
  return [...new Set(nodes.map(({ name, missing }) => missing || `${name} has exited`))].join('; ');
}

function missingRouter({ router, addresses }: ExternalCluster): string | null {
  if (addresses.length > 1) return 'the URL names several routers';
  return router.running ? null : router.missing || `${router.name} has exited`;
}

/** Returns a node of this machine; throws RingkeepError NOT_READY if there is none any more. */
async function pickLocalNode(context: Parameters<ExternalDriver['inject']>[0]): Promise<ExternalMember> {
  const node = await pickNode(context);
  if (!node.running) throw new RingkeepError('NOT_READY', `${node.name} is not running on this machine`);
  return node;
}

function stopProcess(
  cluster: ExternalCluster,
  member: ExternalMember,
  signal: 'SIGKILL' | 'SIGTERM',
): ActiveFault {
  const { startId } = member;
  const victim = cluster.kill(member, signal);
  const confirmed = waitForProcessState(victim, '', `${signal} terminated ${victim.pid}`, CONFIRM_MS);
  let restarted: Promise<void> | null = null;
  const undo = (): Promise<void> => {
    restarted ??= cluster.waitForRestart(member, startId);
    return restarted;
  };
  return { target: member.name, cutOff: [], confirmed, undo };
}

const pause: ExternalDriver = {
  kind: 'pause',
  family: 'process',
  text: 'SIGSTOP to one node, then SIGCONT',
  missing: missingNodes,
  inject: async (context) => {
    const node = await pickLocalNode(context);
    const { process, resume } = await context.cluster.pause(node);
    const confirmed = waitForProcessState(process, 'T', `${process.pid} is stopped`, CONFIRM_MS);
    return { target: node.name, cutOff: [], confirmed, undo: async () => resume() };
  },
};

const kill: ExternalDriver = {
  kind: 'kill',
  family: 'process',
  group: 'restart',
  text: 'SIGKILL to one node, which a supervisor must restart',
  missing: missingNodes,
  inject: async (context) => stopProcess(context.cluster, await pickLocalNode(context), 'SIGKILL'),
};

const terminate: ExternalDriver = {
  kind: 'terminate',
  family: 'process',
  group: 'restart',
  planned: true,
  text: 'SIGTERM to one node, which hands over leadership and exits; a supervisor must restart it',
  missing: missingNodes,
  inject: async (context) => stopProcess(context.cluster, await pickLocalNode(context), 'SIGTERM'),
};

const killRouter: ExternalDriver = {
  kind: 'kill-router',
  family: 'process',
  group: 'restart',
  text: 'SIGKILL to the router, which a supervisor must restart',
  missing: missingRouter,
  inject: async ({ cluster }) => stopProcess(cluster, cluster.router, 'SIGKILL'),
};

/** Every fault of processes of a cluster that runs already. */
export const EXTERNAL_PROCESS_FAULTS: readonly ExternalDriver[] = [kill, killRouter, terminate, pause];
