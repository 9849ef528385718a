/** Finds the nodes and routers that will soon refuse new clients, or already do. */
import { CLIENTS_WARNING_FRACTION } from '../../common/limits.ts';
import type { ClusterFacts } from './facts.ts';
import type { HealthProblem } from './problems.ts';

/** Returns a problem for each process whose clients are near its limit. */
export function clientProblems({ routers, nodes }: ClusterFacts): HealthProblem[] {
  const processes = [
    ...routers.map((router) => ({ ...router, remedy: 'add a router' })),
    ...nodes.map(({ id, vitals }) => ({ ...vitals, id, remedy: 'let direct clients use a router' })),
  ];
  return processes.flatMap(({ id, clients = 0, clientsMax = 0, remedy }): HealthProblem[] => {
    if (clientsMax === 0 || clients < CLIENTS_WARNING_FRACTION * clientsMax) return [];
    const refusal = clients >= clientsMax ? ', and it refuses new clients' : '';
    const message = `Clients hold ${clients} of the ${clientsMax} streams that ${id} allows${refusal}.`;
    const action = `Close unused clients, ${remedy}, or restart ${id} with a higher \`--clients-max\`.`;
    return [{ kind: 'clients_near_limit', severity: 'warning', subject: id, message, action }];
  });
}
