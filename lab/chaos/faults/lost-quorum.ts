/**
 * The fault that destroys the quorum of partitions and repairs it as an operator would, with the calls of
 * `ringkeep recover`. The two nodes are lost one after the other, so that in between every commit needs the survivor.
 * The survivor therefore has every committed write, and the run's checks apply unchanged: none may be lost.
 */
import { RingkeepError } from '#src/common/errors.ts';
import { makeHello } from '#src/wire/protocol/index.ts';
import { type ClusterProcess, eventually, type ProcessCluster, STEP_TIMEOUT_MS } from '../cluster/index.ts';
import { type ActiveFault, type FaultContext, type FaultDriver, pick, pickSome } from './fault.ts';
import { endProbations } from './probation.ts';

const CLIENT = makeHello({ role: 'client' });
const CALL_TIMEOUT_MS = 10_000;

/** Resolves when every running voter has committed all that its leader had appended when `dead` was gone. */
async function waitForCatchUp(cluster: ProcessCluster, dead: ClusterProcess): Promise<void> {
  await cluster.waitForFailover(dead);
  const others = cluster.nodes.filter((node) => node !== dead);
  const reports = async () =>
    (await Promise.all(others.map((node) => cluster.status(node)))).flatMap(({ replicas }) => replicas);
  const ends = await eventually('a leader for each partition', async (notYet) => {
    const all = await reports();
    const found = new Map(
      all.flatMap((report) => (report.established ? [[report.partition, report.lastIndex]] : [])),
    );
    return all.every(({ partition }) => found.has(partition)) ? found : notYet('a leader is changing');
  });
  await eventually('the remaining voters to catch up', async (notYet) => {
    const behind = (await reports()).find(({ partition, commitIndex }) => commitIndex < ends.get(partition)!);
    return behind === undefined ? true : notYet(`${behind.replica} is behind`);
  });
}

/** Repeats the order to recover until the partitions serve. Resolves with their number. */
function recover(cluster: ProcessCluster, lost: readonly ClusterProcess[]): Promise<number> {
  const call = { lostNodes: lost.map(({ name }) => name), apply: true, allowEmpty: false };
  const recovered = new Set<number>();
  return eventually('the recovery', async (notYet) => {
    const reply = await cluster.connector
      .recover(cluster.router.address, CLIENT, call, CALL_TIMEOUT_MS)
      .catch(String);
    if (typeof reply === 'string') return notYet(reply);
    for (const { partition } of reply.partitions) recovered.add(partition);
    return reply.partitions.length + reply.starting.length === 0 ? recovered.size : notYet('it has begun');
  });
}

/** Aborts the transactions whose homes can no longer tell their outcome. No decision was lost, so none has committed. */
async function settleTransactions({ connector, router }: ProcessCluster, lostAt: number): Promise<void> {
  await eventually('the end of the interrupted transactions', async (notYet) => {
    const { waiting } = await connector.transactions(router.address, CLIENT, {}, CALL_TIMEOUT_MS);
    const old = waiting.filter(({ ageMs }) => ageMs >= performance.now() - lostAt);
    for (const { id, waitsFor } of old)
      if (waitsFor.some(({ reason }) => reason === 'decisions_lost'))
        // A refusal means that a participant's leader has just changed. The next round tries again.
        await connector
          .settle(router.address, CLIENT, { id, commit: false }, CALL_TIMEOUT_MS)
          .catch(() => {});
    return old.length === 0 ? true : notYet(`${old.length} wait`);
  });
}

/** Starts a lost node on its old data, and resolves once it has been refused without having been admitted. */
async function expectRefusal(node: ClusterProcess): Promise<void> {
  const count = async (event: string): Promise<number> => (await node.logged(event)).length;
  const [refusals, admissions] = [await count('controller_refused'), await count('node_admitted')];
  await node.start();
  await eventually(
    `the refusal of ${node.name}`,
    async (notYet) => ((await count('controller_refused')) > refusals ? true : notYet('none yet')),
    STEP_TIMEOUT_MS,
  );
  if ((await count('node_admitted')) > admissions)
    throw new RingkeepError('NOT_READY', `${node.name} was admitted with the data that was declared lost`);
}

async function inject({ cluster, random }: FaultContext): Promise<ActiveFault> {
  const { voters } = pick(random, (await cluster.topology()).records);
  const lost = pickSome(random, voters, 2).map(({ node }) => cluster.node(node));
  const run = async (): Promise<string> => {
    await lost[0]!.kill();
    await waitForCatchUp(cluster, lost[0]!);
    await lost[1]!.kill();
    const recovered = await recover(cluster, lost);
    const recoveredAt = performance.now();
    await Promise.all(lost.map(expectRefusal));
    for (const node of lost) {
      await node.kill();
      await node.wipe();
      await node.start();
    }
    await cluster.whenHealthy();
    await settleTransactions(cluster, recoveredAt);
    return `${recovered} partitions were recovered; the lost nodes were refused, and rejoined empty`;
  };
  const confirmed = run();
  confirmed.catch(() => {});
  const undo = async (): Promise<void> => {
    await confirmed.catch(() => {});
    await cluster.start();
  };
  return {
    target: lost.map(({ name }) => name).join(' '),
    cutOff: [],
    confirmed,
    extraDurationMs: 60_000,
    undo,
  };
}

/** Two of a partition's three voters are lost for good, and return after its recovery. */
export const LOST_QUORUM_FAULT: FaultDriver = {
  kind: 'lost-quorum',
  family: 'disk',
  text: 'two nodes are killed and declared lost with `ringkeep recover`, and then return with their old data',
  destroys: true,
  alone: true,
  unsupportedReason: ({ replicationFactor = 3 }) =>
    replicationFactor === 3 ? null : 'it needs exactly three voters per partition',
  prepare: async ({ cluster }) => {
    await endProbations({ cluster });
    await cluster.waitForMoves();
    await cluster.whenHealthy();
  },
  inject,
};
