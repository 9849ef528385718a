/** Deliberate bugs in the rules by which one of several routers is the controller. */
import type { Mutant } from './mutant.ts';

/** A part of list.ts. */
export const ELECTION_MUTANTS: readonly Mutant[] = [
  {
    name: 'a write to etcd names no term',
    breaks: [14],
    edits: [{ in: 'EtcdTopologyStore.commit', call: 'compare.push', to: '0' }],
    test: 'writes for a controller only while the controller key has its term',
    simulation: 'seats',
    reason: /invariant 14/,
  },
  {
    name: 'a lease is counted from the answer, not from the request',
    breaks: [15],
    edits: [{ in: 'Candidacy.observe', first: 'renewSentAt = now' }],
    simulation: 'seats',
    reason: /invariant 15/,
  },
  {
    name: 'a controller keeps running until etcd tells it to stop',
    breaks: [15],
    edits: [{ in: 'Candidacy.term', read: 'until', to: 'Infinity' }],
    simulation: 'seats',
    reason: /invariant 15/,
  },
  {
    name: 'a router keeps its term when it sees another controller',
    breaks: [15],
    edits: [{ in: 'Candidacy.observe', first: "if (controllerKeyState === 'heldByOther') return 'wait'" }],
    test: 'ends its term at once when the key is',
  },
  {
    name: 'a controller that reaches no nodes never resigns',
    breaks: [13],
    edits: [{ in: 'Candidacy.observe', variable: 'isOutranked', to: 'false' }],
    test: 'replaces a controller that reaches etcd but no node',
  },
  {
    name: 'a controller that has stood by waits for a dead node as long as a new one',
    breaks: [13],
    edits: [{ in: 'Controller.load', call: 'waitedMs', to: '0' }],
    test: 'has new leaders within 4 s when the controller is killed',
  },
  {
    name: 'a node obeys a superseded controller',
    breaks: [16],
    edits: [{ in: 'isSuperseded', returns: 'false' }],
    simulation: 'seats',
    reason: /invariant 16/,
  },
  {
    name: 'a write to etcd names its term, but not its lease',
    breaks: [14],
    edits: [{ in: 'EtcdTopologyStore.commit', call: 'hasLease', to: 'compare[0]' }],
    test: 'whose term a restored etcd has given to another router',
  },
  {
    name: 'a controller takes a newer snapshot of etcd for its own write',
    breaks: [13],
    edits: [{ in: 'EtcdTopologyStore.catchUp', read: 'sentHeads', to: 'null' }],
    test: 'a second restore brings a newer snapshot of its own term',
  },
  {
    name: 'a controller that restarts in its term lets its earlier writes arrive',
    breaks: [14],
    edits: [{ in: 'Election.beginTenure', call: 'rewriteHead', to: 'etcd.loadStore(store)' }],
    test: 'keeps out the late writes of an earlier controller in the same term',
  },
  {
    name: 'a controller that restarts in its term leaves its earlier store open',
    breaks: [14],
    edits: [{ in: 'EtcdTopologyStore.abandon', returns: 'undefined' }],
    test: 'keeps out the late writes of an earlier controller in the same term',
  },
];
