/** The stored forms of an index jump must stay readable. test/golden/index-jump.json has those of protocol 7. */
import { readFileSync } from 'node:fs';
import { expect, it } from 'vitest';
import { initialState, stateAfterJump } from '../../src/node/core/state/recovery.ts';
import { decodeMeta, isWellFormed } from '../../src/node/wal/payloads.ts';
import { type RecordHeader, TYPE_META } from '../../src/node/wal/record.ts';
import { recoveredProblem } from '../../src/router/controller/state/record-rules.ts';

const GOLDEN = JSON.parse(readFileSync(new URL('../golden/index-jump.json', import.meta.url), 'utf8'));
const HEADER = { type: TYPE_META, flags: 0, index: 0, epoch: 0 } as RecordHeader;
const FLOOR = 2 ** 40 + 14;

it('completes a jump that the WAL has and the store lacks, in whole or in part', () => {
  const payload = Buffer.from(JSON.stringify(GOLDEN.meta));
  expect(isWellFormed(HEADER, payload)).toBe(true);
  const restore = (index: number, checkpointIndex: number) => {
    const blank = initialState({ windowMs: 1, sequencesMax: 1, sessionsMax: 1 });
    const state = stateAfterJump(
      { ...blank, mark: { index, epoch: 3, logTime: 7 }, checkpointIndex },
      decodeMeta(payload),
    );
    return [state.mark.index, state.checkpointIndex];
  };
  expect(restore(15, 15)).toEqual([FLOOR, FLOOR]);
  expect(restore(FLOOR + 2, 15)).toEqual([FLOOR + 2, FLOOR]);
  expect(restore(FLOOR + 2, FLOOR + 1)).toEqual([FLOOR + 2, FLOOR + 1]);
  // A store that has lost the synced state must be found damaged.
  expect(restore(14, 14)).toEqual([14, 14]);
});

it('accepts the stored record of a recovery, but none that leaves the floor where it was', () => {
  expect(recoveredProblem(null, GOLDEN.record)).toBe('');
  expect(recoveredProblem({ ...GOLDEN.record, epoch: 2, revision: 1 }, GOLDEN.record)).toMatch(/floor/);
});
