/**
 * Nodes that come and go while everything works: one joins and leaves, one is replaced by another, one is lost for good. The cluster
 * moves the replicas by itself. Some kill the source, the target or the controller of moves at each of their steps; whatever else is on
 * beside them hits these at any time.
 */
import { setTimeout as delay } from 'node:timers/promises';
import { RingkeepError } from '#src/common/errors.ts';
import type { PartitionRecord } from '#src/common/topology.ts';
import { keepConnected } from '#src/wire/dial/index.ts';
import { type Move, makeHello } from '#src/wire/protocol/index.ts';
import { type ClusterProcess, eventually, type ProcessCluster } from '../cluster/index.ts';
import { type ActiveFault, ALWAYS_SUPPORTED, type FaultDriver, pickNode } from './fault.ts';

/** Moves have so long beside other faults, ms. */
const MOVES_TIMEOUT_MS = 60_000;
/** A lost node is replaced after that, s; the least that may be set. */
const LOST_AFTER_S = 5;
const LOST_AFTER_DEFAULT_S = 300;
/** A step of a move is waited for so long, looked for so often, and its victim is away for so long, ms. */
const STEP_WAIT_MS = 10_000;
const POLL_MS = 20;
const DOWN_MS = 300;

async function countVoterReplicas(cluster: ProcessCluster, { name }: ClusterProcess): Promise<number> {
  const { records } = await cluster.topology();
  return records.filter(({ voters }) => voters.some(({ node }) => node === name)).length;
}

/** Duplicates what the router may be away for. */
function retryRequest(description: string, send: () => Promise<unknown>): Promise<true> {
  return eventually(
    description,
    async (missing) => {
      try {
        await send();
        return true;
      } catch (error) {
        if (!(error instanceof RingkeepError)) throw error;
        return missing(error.message);
      }
    },
    MOVES_TIMEOUT_MS,
  );
}

function setMembership(cluster: ProcessCluster, { name }: ClusterProcess, isLeaving: boolean): Promise<true> {
  const next = isLeaving ? 'NODE_LEAVING' : 'NODE_MEMBER';
  return retryRequest(`${name} as ${next}`, () =>
    cluster.moves({ order: 'MOVES_MEMBERSHIP', node: name, membership: next }),
  );
}

/** Starts a node that is not there, as a member: it may have left before. */
async function addNode(cluster: ProcessCluster): Promise<ClusterProcess> {
  const node = await cluster.join();
  await setMembership(cluster, node, false);
  return node;
}

function waitForVoterCount(
  cluster: ProcessCluster,
  node: ClusterProcess,
  isWanted: (votes: number) => boolean,
): Promise<number> {
  return eventually(
    `replicas of ${node.name}`,
    async (missing) => {
      const votes = await countVoterReplicas(cluster, node).catch(() => null);
      return votes !== null && isWanted(votes) ? votes : missing(`it has ${votes}`);
    },
    MOVES_TIMEOUT_MS,
  );
}

/** Lets a node give everything away, and ends it; one that cannot, beside other faults, stays. */
async function removeNode(cluster: ProcessCluster, node: ClusterProcess): Promise<void> {
  if (!cluster.nodes.includes(node)) return;
  try {
    await setMembership(cluster, node, true);
    await waitForVoterCount(cluster, node, (votes) => votes === 0);
    await cluster.retire(node);
  } catch (error) {
    if (!(error instanceof RingkeepError)) throw error;
    await setMembership(cluster, node, false).catch(() => {});
  }
}

/** Something under way, which has to be over before it can be undone. */
function toActiveFault(target: string, task: Promise<string>, undo: () => Promise<void>): ActiveFault {
  task.catch(() => {});
  let undone: Promise<void> | null = null;
  return {
    target,
    cutOff: [],
    confirmed: task,
    undo: () => {
      undone ??= task.then(undo, undo);
      return undone;
    },
  };
}

const join: FaultDriver = {
  kind: 'join',
  family: 'members',
  group: 'members',
  planned: true,
  text: 'a node joins and gets its share of the replicas; then it gives them away again and leaves',
  missing: ALWAYS_SUPPORTED,
  inject: async ({ cluster }) => {
    const node = await addNode(cluster);
    const task = waitForVoterCount(cluster, node, (votes) => votes > 0).then(
      (votes) => `${node.name} votes on ${votes} partitions`,
    );
    return toActiveFault(node.name, task, () => removeNode(cluster, node));
  },
};

const replace: FaultDriver = {
  kind: 'replace',
  family: 'members',
  group: 'members',
  planned: true,
  text: 'a node joins, and another one gives all of its replicas away and leaves permanently',
  missing: ({ isZoned }) => (isZoned === true ? 'it would leave a zone without a node' : null),
  inject: async (context) => {
    const { cluster } = context;
    const victim = await pickNode(context);
    const node = await addNode(cluster);
    const task = (async () => {
      await setMembership(cluster, victim, true);
      await waitForVoterCount(cluster, victim, (votes) => votes === 0);
      return `${victim.name} has no replicas any more, ${node.name} has ${await countVoterReplicas(cluster, node)}`;
    })();
    return toActiveFault(`${victim.name} by ${node.name}`, task, () => removeNode(cluster, victim));
  },
};

const lose: FaultDriver = {
  kind: 'lose',
  family: 'members',
  group: 'members',
  destroys: true,
  text:
    'a node joins, another one is killed, and its replicas are recreated elsewhere after ' +
    `${LOST_AFTER_S} s; its directory is emptied`,
  missing: ALWAYS_SUPPORTED,
  inject: async (context) => {
    const { cluster } = context;
    const victim = await pickNode(context);
    const node = await addNode(cluster);
    const setLostAfter = async (lostAfterSeconds: number): Promise<void> => {
      await retryRequest('settings of moves', () =>
        cluster.moves({ order: 'MOVES_CONFIGURE', settings: { lostAfterSeconds } }),
      );
    };
    await setLostAfter(LOST_AFTER_S);
    await victim.kill('SIGKILL');
    await victim.wipe();
    const task = waitForVoterCount(cluster, victim, (votes) => votes === 0).then(
      () => `others have all replicas of ${victim.name}, which is down`,
    );
    return toActiveFault(victim.name, task, async () => {
      await setLostAfter(LOST_AFTER_DEFAULT_S);
      if (!victim.running) await victim.start();
      await waitForVoterCount(cluster, victim, (votes) => votes > 0).catch(() => 0);
      await removeNode(cluster, node);
    });
  },
};

const drain: FaultDriver = {
  kind: 'drain',
  family: 'members',
  group: 'members',
  planned: true,
  text: 'a node joins, and another one gives all of its replicas away; then it is a member again, and the new one leaves',
  missing: ALWAYS_SUPPORTED,
  inject: async (context) => {
    const { cluster } = context;
    const victim = await pickNode(context);
    const node = await addNode(cluster);
    const task = (async () => {
      await setMembership(cluster, victim, true);
      await waitForVoterCount(cluster, victim, (votes) => votes === 0);
      return `${victim.name} has no replicas any more`;
    })();
    return toActiveFault(victim.name, task, async () => {
      await setMembership(cluster, victim, false);
      await removeNode(cluster, node);
    });
  },
};

/** How far a move is when somebody who takes part in it is killed. */
const STEPS = ['its learner is there', 'its voters change', 'it is done'] as const;

type Records = Map<number, PartitionRecord>;

function isAtStep(step: (typeof STEPS)[number], { partition, to, state }: Move, records: Records): boolean {
  const record = records.get(partition);
  if (to === '' || record === undefined) return false;
  const has = (replicas: readonly { readonly node: string }[]) => replicas.some(({ node }) => node === to);
  if (step === 'its learner is there') return has(record.learners);
  if (step === 'its voters change') return has(record.voters) && record.previousVoters.length > 0;
  return state === 'done' && has(record.voters);
}

/**
 * Resolves with who takes part in a move that comes to a step, and runs; null: nobody does in time. Records are pushed by the router at every
 * change: voters change for some milliseconds only, which questions would miss.
 */
async function waitForVictim(
  cluster: ProcessCluster,
  step: (typeof STEPS)[number],
  selectVictim: (move: Move) => ClusterProcess | undefined,
): Promise<ClusterProcess | null> {
  const records: Records = new Map();
  let moves: readonly Move[] = [];
  let victim: ClusterProcess | null = null;
  const check = (): void => {
    const candidates = moves.filter((move) => isAtStep(step, move, records)).map(selectVictim);
    victim ??= candidates.find((one) => one?.running === true) ?? null;
  };
  const watch = keepConnected(({ up, down }) =>
    cluster.connector.watchTopology(cluster.router.address, makeHello({ role: 'client' }), {
      onTopology: (topology) => {
        up();
        for (const record of topology.records) records.set(record.partition, record);
        check();
      },
      onEnd: down,
    }),
  );
  try {
    const until = performance.now() + STEP_WAIT_MS;
    while (victim === null && performance.now() < until) {
      moves = (await cluster.moves({ order: 'MOVES_TELL' }).catch(() => ({ moves }))).moves;
      check();
      if (victim === null) await delay(POLL_MS);
    }
  } finally {
    watch.stop();
  }
  return victim;
}

/**
 * Kills somebody at every step of moves, and starts it again: while a node gets its first replicas, loses all of them, and gets some again, so
 * that there are moves at each step. Tells at which steps it was.
 */
async function killAtSteps(
  cluster: ProcessCluster,
  node: ClusterProcess,
  selectVictim: (move: Move) => ClusterProcess | undefined,
): Promise<string> {
  const kills: string[] = [];
  for (const [at, step] of STEPS.entries()) {
    const isLeaving = at % 2 === 1;
    if (at > 0) await setMembership(cluster, node, isLeaving);
    const victim = await waitForVictim(cluster, step, selectVictim);
    if (victim !== null) {
      await victim.kill('SIGKILL');
      await delay(DOWN_MS);
      if (!victim.running) await victim.start();
      kills.push(`${victim.name} when ${step}`);
    }
    await waitForVoterCount(cluster, node, (votes) => (isLeaving ? votes === 0 : votes > 0));
  }
  if (kills.length < STEPS.length)
    throw new RingkeepError(
      'NOT_READY',
      `not every step of a move was reached: killed ${kills.join(', ') || 'nobody'}`,
    );
  return `killed ${kills.join(', ')}`;
}

/** A node joins, leaves and joins again, and somebody who takes part in its moves is killed at each of their steps. */
function killWhileMoving(
  kind: string,
  victimDescription: string,
  selectVictim: (cluster: ProcessCluster, move: Move) => ClusterProcess | undefined,
): FaultDriver {
  return {
    kind,
    family: 'members',
    group: 'members',
    text: `a node joins, leaves and joins again, and ${victimDescription} is killed when a learner is made, when voters change, and after it`,
    missing: ALWAYS_SUPPORTED,
    inject: async ({ cluster }) => {
      const node = await addNode(cluster);
      const task = killAtSteps(cluster, node, (move) => selectVictim(cluster, move));
      return toActiveFault(node.name, task, () => removeNode(cluster, node));
    },
  };
}

function findNode(cluster: ProcessCluster, name: string): ClusterProcess | undefined {
  return cluster.nodes.find((node) => node.name === name);
}

const killSource = killWhileMoving('kill-source', 'the node that a replica moves from', (cluster, { from }) =>
  findNode(cluster, from),
);
const killTarget = killWhileMoving('kill-target', 'the node that a replica moves to', (cluster, { to }) =>
  findNode(cluster, to),
);
const killController = killWhileMoving(
  'kill-controller',
  'the router, with the controller and the topology store,',
  ({ router }) => router,
);

/** Every fault of nodes that come and go. */
export const MEMBER_FAULTS: readonly FaultDriver[] = [
  ...[join, drain, replace, lose],
  ...[killSource, killTarget, killController],
];
