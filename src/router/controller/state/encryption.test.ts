import { describe, expect, it } from 'vitest';
import { ScriptedCluster } from '../../../../test/support/doubles/scripted-cluster.ts';

const ENCRYPTED = { encrypted: true };
const PLAIN = { encrypted: false };
const ALLOWED = { encrypted: false, allowUnencrypted: true };
/** Longer than the controller waits before it plans moves. */
const LONG_MS = 30_000;

type Keys = Readonly<Record<string, { encrypted?: boolean; allowUnencrypted?: boolean }>>;

function formed(keys: Keys = { n1: ENCRYPTED, n2: ENCRYPTED, n3: ENCRYPTED }, factor = 3): ScriptedCluster {
  const cluster = new ScriptedCluster(Object.keys(keys), 6);
  cluster.replicationFactor = factor;
  for (const node of cluster.nodes.values()) node.keys = keys[node.id]!;
  cluster.start();
  cluster.until('first leaders', () => cluster.settled());
  return cluster;
}

function restart(cluster: ScriptedCluster, id: string, keys: Keys[string], isEmpty = true): void {
  const node = cluster.node(id);
  if (isEmpty) node.wipe();
  node.keys = keys;
  node.restart();
}

const controllerOf = (cluster: ScriptedCluster) => cluster.instances.at(-1)!.controller;
const stateOf = (cluster: ScriptedCluster, id: string) => controllerOf(cluster).lastKnownNode(id)?.encryption;

function expectNothingOn(cluster: ScriptedCluster, ...ids: string[]): void {
  cluster.run(LONG_MS);
  for (const id of ids) {
    const { replicas, removed } = cluster.node(id);
    expect([replicas.size, removed.length, stateOf(cluster, id)]).toEqual([0, 0, 'key_missing']);
  }
}

function awaitVoterOn(cluster: ScriptedCluster, id: string): void {
  const votes = (): boolean =>
    cluster.store
      .records()
      .some(({ partition, voters }) =>
        voters.some((one) => one.id === cluster.node(id).replicas.get(partition)?.id),
      );
  cluster.until(`a voter on ${id}`, () => votes() && cluster.settled(), LONG_MS);
}

describe('a node without a key in an encrypted cluster', () => {
  it('gets no replica when it joins, until it is allowed, and needs no permission at later starts', () => {
    const cluster = formed();
    cluster.join('n4').keys = PLAIN;
    expectNothingOn(cluster, 'n4');
    expect(cluster.eventsNamed('node_not_encrypted')).toMatchObject([{ node: 'n4' }]);
    restart(cluster, 'n4', ALLOWED, false);
    awaitVoterOn(cluster, 'n4');
    restart(cluster, 'n4', PLAIN, false);
    cluster.run(LONG_MS);
    expect(stateOf(cluster, 'n4')).toBe('plain');
  });

  it('is not refilled when it returns empty, until it has its key', () => {
    const cluster = formed();
    restart(cluster, 'n3', PLAIN);
    expectNothingOn(cluster, 'n3');
    expect(cluster.settled()).toBe(true);
    restart(cluster, 'n3', ENCRYPTED);
    awaitVoterOn(cluster, 'n3');
  });

  it('has its voters moved to encrypted nodes, also if another voter lacks its key too', () => {
    const ids = ['n1', 'n2', 'n3', 'n4', 'n5', 'n6', 'n7'];
    const cluster = formed(Object.fromEntries(ids.map((id) => [id, ENCRYPTED])), 5);
    for (const id of ['n6', 'n7']) restart(cluster, id, PLAIN);
    expectNothingOn(cluster, 'n6', 'n7');
    for (const { voters } of cluster.store.records())
      expect(voters.map(({ node }) => node).sort()).toEqual(ids.slice(0, 5));
  });

  it('does not replace the second of two voters, and the partition says why it waits', () => {
    const cluster = formed({ n1: ENCRYPTED, n2: ENCRYPTED }, 2);
    restart(cluster, 'n2', PLAIN);
    expectNothingOn(cluster, 'n2');
    expect(JSON.stringify(controllerOf(cluster).status().partitions)).toContain('without a master key');
    restart(cluster, 'n2', ALLOWED, false);
    awaitVoterOn(cluster, 'n2');
  });

  it('replaces no lost or drained node, and gets nothing by a split or a manual move', () => {
    const cluster = formed();
    const controller = controllerOf(cluster);
    cluster.join('n4').keys = PLAIN;
    cluster.run(1_000);
    controller.moveVoter(0, cluster.store.record(0).voters[0]!.id, 'n4');
    controller.splitTo(7);
    expectNothingOn(cluster, 'n4');
    controller.moves.configure({ lostAfterSeconds: 10 });
    controller.moves.setMembership(cluster.now, 'n2', 'NODE_LEAVING');
    cluster.node('n3').up = false;
    expectNothingOn(cluster, 'n4');
    expect(controller.moves.status(cluster.now).stuck).not.toEqual([]);
  });

  it.each([false, true])('is known to a controller that meets it first (store lost: %s)', (isStoreLost) => {
    const cluster = formed();
    cluster.join('n4').keys = PLAIN;
    cluster.run(1_000);
    cluster.node('n4').known = controllerOf(cluster).topology();
    cluster.stopControllers();
    if (isStoreLost) cluster.store.restore([]);
    const others = ['n1', 'n2', 'n3'].map((id) => cluster.node(id));
    for (const node of others) node.up = false;
    cluster.start();
    cluster.run(1_000);
    for (const node of others) node.restart();
    expectNothingOn(cluster, 'n4');
  });

  it('counts as a founder, but the cluster forms on the others', () => {
    const cluster = formed({ n1: PLAIN, n2: ENCRYPTED, n3: ENCRYPTED });
    expectNothingOn(cluster, 'n1');
    restart(cluster, 'n1', ENCRYPTED);
    cluster.until('three voters', () => cluster.store.records().every(({ voters }) => voters.length === 3));
  });
});

describe('a plain node', () => {
  const ALL_PLAIN = { n1: PLAIN, n2: PLAIN, n3: PLAIN };

  it('keeps its replicas while encryption is turned on, but is not refilled without a key', () => {
    const cluster = formed(ALL_PLAIN);
    restart(cluster, 'n1', ENCRYPTED);
    cluster.run(LONG_MS);
    expect(['n1', 'n2', 'n3'].map((id) => stateOf(cluster, id))).toEqual(['encrypted', 'plain', 'plain']);
    restart(cluster, 'n2', PLAIN);
    expectNothingOn(cluster, 'n2');
  });

  it('keeps its replicas when a partly encrypted cluster is upgraded', () => {
    const cluster = formed({ n1: {}, n2: {}, n3: {} });
    expect(stateOf(cluster, 'n2')).toBeUndefined();
    restart(cluster, 'n1', ENCRYPTED, false);
    cluster.run(1_000);
    restart(cluster, 'n2', PLAIN, false);
    cluster.run(1_000);
    expect(stateOf(cluster, 'n2')).toBe('plain');
  });

  it('needs no permission once the last encrypted node is gone', () => {
    const cluster = formed({ n1: ALLOWED, n2: ALLOWED, n3: ENCRYPTED });
    cluster.join('n4').keys = PLAIN;
    expectNothingOn(cluster, 'n4');
    restart(cluster, 'n3', PLAIN);
    for (const id of ['n3', 'n4']) awaitVoterOn(cluster, id);
  });
});
