/** Deliberate bugs of the router's byte path. */
import type { Mutant } from './mutant.ts';

/** A part of list.ts. */
export const ROUTER_BYTE_MUTANTS: readonly Mutant[] = [
  {
    name: 'a router gives a plain write no outcome when its connection breaks',
    breaks: ['G5'],
    edits: [{ in: 'RequestPipeline.failInFlight', call: 'handOverSentOn', to: 'undefined' }],
    test: 'when the connection to a node breaks',
  },
  {
    name: 'a router passes the plain replies of one client to another',
    breaks: ['G2'],
    edits: [
      {
        in: 'PlainPath.answer',
        first: 'this.#slots.client[slot] = this.#runClient ?? this.#slots.client[slot];',
      },
    ],
    test: 'and keeps usual requests and their replies as bytes',
  },
  {
    name: 'a router takes a reply for that of an older plain request with the same place',
    breaks: ['G2'],
    edits: [{ in: 'SlotIndex.get', returns: 'this.#slots[id & (SLOT_INDEX_SIZE - 1)]' }],
    test: 'when one request stays open while its place in the index comes round again',
  },
  {
    name: 'a router loses the bytes of a plain request when it compacts its slab',
    breaks: ['G2'],
    edits: [{ in: 'PlainSlots.compact', call: 'copyWithin', to: 'undefined' }],
    test: 'keeps the records of the open slots',
  },
  {
    name: 'a plain request overtakes the queued requests of its pipeline',
    breaks: ['G4'],
    edits: [{ in: 'RequestPipeline.acceptsPlain', read: 'queued', to: '0' }],
    test: 'in the order of requests that wait for a stream',
  },
  {
    name: 'plain requests do not count against the bytes of a router',
    breaks: ['G9'],
    edits: [{ in: 'PlainPath.forward', call: 'exceededBound', to: 'null' }],
    test: 'at the router’s limit on',
  },
  {
    name: 'a plain request that a node never answers has no deadline',
    breaks: ['G5'],
    edits: [{ in: 'Dispatcher.sweep', call: 'plain.sweep', to: 'undefined' }],
    test: 'when a node stays silent beyond the deadline',
  },
  {
    name: 'a plain request keeps waiting for a deposed leader',
    breaks: ['G13'],
    edits: [{ in: 'Dispatcher.applyTopology', call: 'handOverAll', to: 'undefined' }],
    test: 'when the leader of a partition changes',
  },
  {
    name: 'plain gets of a hot key are not combined',
    breaks: ['G9'],
    edits: [{ in: 'RequestProxy.admit', call: 'handOverGetsOf', to: 'undefined' }],
    test: 'for many gets of one key',
  },
];
