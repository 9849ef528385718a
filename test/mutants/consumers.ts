/** Deliberate bugs of queues, consumer groups and indexes. Each has a directed test, and seeds also catch those that need a fault. */
import type { Mutant } from './mutant.ts';

/** A part of list.ts. */
export const CONSUMER_MUTANTS: readonly Mutant[] = [
  {
    name: 'a message is acknowledged although its claim has ended',
    breaks: ['G12'],
    edits: [{ in: 'RowEditor.delete', first: "if (arguments[1] === 'exists') required = undefined" }],
    test: 'cannot complete after it has lost its claim',
    simulation: 'queues',
    reason: /repeated message/,
  },
  {
    name: 'a message does not wait for the earlier ones of its group',
    breaks: ['G12'],
    edits: [{ in: 'joinGroup', variable: 'sequence', to: '0' }],
    test: 'are acknowledged once if a receipt is used twice at the same time',
    simulation: 'queues',
    reason: /wrong queue/,
  },
  {
    name: 'the idempotency key of a message is ignored',
    breaks: ['G12'],
    edits: [{ in: 'storeOnce', variable: 'firstId', to: 'undefined' }],
    test: 'is sent once with an idempotency key',
    simulation: 'queues',
    reason: /repeated message|wrong repeat/,
  },
  {
    name: 'cancelling a message strands the later ones of its group',
    breaks: ['G12'],
    edits: [{ in: 'cancelMessage', call: 'closeGap', to: 'undefined' }],
    test: 'keeps the order of a group, wherever the message is',
  },
  {
    name: 'a former owner of a partition moves its offset',
    breaks: ['G12'],
    edits: [{ in: 'Ownership.putOffset', call: 'check', to: 'undefined' }],
    test: 'cannot be completed by a process that has lost its partition',
    simulation: 'groups',
    reason: /wrong feed/,
  },
  {
    name: 'a change is completed again after an unknown outcome',
    breaks: ['G12'],
    edits: [{ in: 'Ownership.complete', read: 'outcome', to: "'not_applied'" }],
    test: 'takes effect once if the reply to its completion is lost',
    simulation: 'groups',
    reason: /wrong feed/,
  },
  {
    name: 'a write takes the unique index entry of another document',
    breaks: ['G12'],
    edits: [{ in: 'addEntries', variable: 'owner', to: 'null' }],
    test: 'gives each value to exactly one of the writers that race for it',
  },
  {
    name: 'a process with outdated index definitions may write',
    breaks: ['G12'],
    edits: [{ in: 'applyWrites', call: 'checkUpToDate', to: 'undefined' }],
    test: 'refuse a write that began before an index was added',
  },
];
