/** Finds the problems of the control plane: cluster formation, the controller, the routers and etcd. */
import type { ClusterFacts } from './facts.ts';
import type { HealthProblem } from './problems.ts';

/** Returns the problem of a cluster whose answering process has no topology. */
export function formationProblem({ waitingFor, noControllerReason }: ClusterFacts): HealthProblem {
  const base = { kind: 'cluster_not_formed', severity: 'critical' } as const;
  if (noControllerReason !== null) {
    const action = 'It gets the topology from the controller, so bring the controller back first.';
    return { ...base, message: 'The process that answered has no topology yet.', action };
  }
  return {
    ...base,
    message: `The cluster is not formed yet.${waitingFor === '' ? '' : ` It waits for ${waitingFor}.`}`,
    action: 'Start the missing nodes. If they are running, check their --router option and their logs.',
  };
}

function controllerProblems({ noControllerReason, isFormed, routers }: ClusterFacts): HealthProblem[] {
  if (noControllerReason !== null) {
    const effect = isFormed ? ' Reads and writes continue, but nothing fails over and no replica moves.' : '';
    const message = `There is no controller: ${noControllerReason}.${effect}`;
    const action = 'Start the router with the embedded store or, with etcd, a majority of its members.';
    return [{ kind: 'no_controller', severity: 'warning', message, action }];
  }
  return routers
    .filter(({ storeTrouble }) => storeTrouble !== '')
    .map(({ id, store, storeTrouble }) => ({
      kind: 'store_unreachable',
      severity: 'warning',
      subject: id,
      ...(store === 'embedded'
        ? {
            message: `Router ${id} cannot write to its embedded topology store, so no leader can be replaced: ${storeTrouble}.`,
            action: `Check the disk and the kernel log of ${id}.`,
          }
        : {
            message: `Router ${id} cannot reach ${store}: ${storeTrouble}.`,
            action: `Check the network between them, and the --topology option and the credentials of ${id}.`,
          }),
    }));
}

function missingRouterProblems({ missingRouters }: ClusterFacts): HealthProblem[] {
  return missingRouters.map(({ id, address }) => ({
    kind: 'router_missing',
    severity: 'warning',
    subject: id,
    message: `Router ${id}${address === '' ? '' : ` at ${address}`} is down, or cut off from the controller.`,
    action: `Start it, or restore its network. If it was retired on purpose, run \`ringkeep forget ${id}\`.`,
  }));
}

function unreachableRouterProblems({ routerAddressTroubles, silentRouters }: ClusterFacts): HealthProblem[] {
  const misaddressed = routerAddressTroubles.map(
    ({ id, address, trouble }): HealthProblem => ({
      kind: 'router_address_unreachable',
      severity: 'warning',
      subject: id,
      message: `Router ${id} cannot be reached at the address that it advertises, ${address}: ${trouble}.`,
      action: 'Correct its --advertise option, or open the firewall for that address.',
    }),
  );
  // Only a notice, because the observer may be outside the routers' network. A router that hangs soon loses its
  // connection to the controller, and is then missing.
  const silent = silentRouters
    .filter(({ id }) => !routerAddressTroubles.some((other) => other.id === id))
    .map(
      ({ id, clientAddress }): HealthProblem => ({
        kind: 'router_not_answering',
        severity: 'notice',
        subject: id,
        message: `Router ${id} at ${clientAddress} does not answer this client, but is still connected to the controller.`,
        action:
          'Check again in 15 seconds: a router that hangs is then reported as missing. Otherwise only this client cannot reach it, which is normal behind a load balancer.',
      }),
    );
  return [...misaddressed, ...silent];
}

function etcdProblems({ etcdMembers }: ClusterFacts): HealthProblem[] {
  const down = etcdMembers.filter(({ trouble }) => trouble !== '');
  const working = etcdMembers.length - down.length;
  // The URL may list only some members, so the size of etcd's quorum is unknown.
  const margin = `Working members: ${working} of the ${etcdMembers.length} that --topology lists`;
  return down.map(({ address, trouble }) => ({
    kind: 'etcd_member_down',
    severity: 'warning',
    subject: address,
    message: `The etcd member at ${address} serves no requests: ${trouble}. ${margin}.`,
    action:
      "Start the member, or replace it. If it was removed on purpose, take it out of the routers' --topology.",
  }));
}

/** Returns the problems of the controller, the routers and etcd. */
export function controlProblems(facts: ClusterFacts): HealthProblem[] {
  return [
    ...controllerProblems(facts),
    ...missingRouterProblems(facts),
    ...unreachableRouterProblems(facts),
    ...etcdProblems(facts),
  ];
}
