/** Deliberate bugs of the state machine's path for plain entries, which it decides without decoding them. */
import type { Mutant } from './mutant.ts';

const COMPARISON = 'gives the same rows, results and reads as its decoded form';

/** A part of list.ts. */
export const PLAIN_ENTRY_MUTANTS: readonly Mutant[] = [
  {
    name: 'a repeated plain write counts as new',
    breaks: ['G4', 11],
    edits: [{ in: 'DedupTable.isNew', variable: 'seen', to: 'undefined' }],
    test: 'takes no effect if it repeats a request, and tells watches so',
  },
  {
    name: 'a plain write is not recorded for its retries',
    breaks: ['G4', 11],
    edits: [{ in: 'DedupTable.recordPlain', returns: '[]' }],
    test: COMPARISON,
  },
  {
    name: 'a plain write leaves the results that its client has finished',
    breaks: ['G9'],
    edits: [{ in: 'Machine.tryPlain', call: 'deleteResults', to: 'undefined' }],
    test: 'deletes the stored results that its low-water mark releases',
  },
  {
    name: 'a plain write does not outdate a running read of its key',
    breaks: ['G2'],
    edits: [{ in: 'DecidedValues.writeItems', call: 'trackWrite', to: 'undefined' }],
    test: 'outdates a read of its key that a later entry has started',
  },
  {
    name: 'a running read does not learn of a plain delete',
    breaks: ['session', 10],
    edits: [{ in: 'DecidedValues.trackWrite', call: 'isAffected', to: 'false' }],
    test: 'is the entry that a running read names, if the read finds the key deleted',
  },
  {
    name: 'a replaced expiry time stays as it was fetched',
    breaks: ['G9'],
    edits: [{ in: 'ReplacedExpiries.onBatchWritten', returns: 'undefined' }],
    test: 'removes the expiry row of a value that reached the store while the key was being read',
  },
  {
    name: 'a cached expiry time outlasts other writes of its key',
    breaks: ['G9'],
    edits: [{ in: 'ReplacedExpiries.onWrite', returns: 'undefined' }],
    test: 'does not use a cached expiry time that',
  },
  {
    name: 'a value that was read from the overlay shares the memory of its batch',
    breaks: ['G2'],
    edits: [{ in: 'readValue', variable: 'value', to: 'bytes.subarray(at + VALUE_HEADER_BYTES, end)' }],
    test: COMPARISON,
  },
  {
    name: 'a row from a plain entry differs from that of the decoded entry',
    breaks: [4],
    edits: [{ in: 'RowOverlay.writeItem', variable: 'codec', to: '$ ^ 1' }],
    simulation: 'plain',
    reason: /store other bytes/,
  },
];
