/**
 * Ends the probation of nodes that earlier rounds made sick. Such a node may be avoided for 10 minutes and gets no
 * new replicas in that time, so a fault that moves replicas would wait for it in vain.
 */
import { eventually, STEP_TIMEOUT_MS } from '../cluster/index.ts';
import type { FaultContext } from './fault.ts';

/**
 * Makes the controller trust all nodes, by turning its rule for sick nodes off and on again as an operator would.
 * Call it while no fault is active. Rejects with RingkeepError.
 */
export async function endProbations({ cluster }: Pick<FaultContext, 'cluster'>): Promise<void> {
  const areAllTrusted = async (): Promise<boolean> =>
    (await cluster.topology()).nodes.every(({ alive, avoided }) => !alive || !avoided);
  const setIgnored = (ignoreSickNodes: boolean): Promise<unknown> =>
    eventually('the controller to change ignoreSickNodes', (notYet) =>
      cluster
        .moves({ order: 'MOVES_CONFIGURE', settings: { ignoreSickNodes } })
        .catch((error: unknown) => notYet(String(error))),
    );
  if (await areAllTrusted()) return;
  try {
    await setIgnored(true);
    await eventually('all nodes to be trusted', areAllTrusted, STEP_TIMEOUT_MS);
  } finally {
    await setIgnored(false);
  }
}
