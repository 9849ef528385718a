import { expect, it } from 'vitest';
import { TTL_MS_MAX } from '../../common/limits.ts';
import {
  checkMessageId,
  dueId,
  hashKey,
  keyedId,
  keyHashOf,
  newId,
  nextId,
  originOf,
  shardOfId,
  timeOfId,
} from './ids.ts';

const UNIQUE = newId();

it.each([0, 1, -1, TTL_MS_MAX, -TTL_MS_MAX])(
  'keeps a due time that is %d ms from that of the id',
  (offset) => {
    const dueTime = timeOfId(UNIQUE) + offset;
    expect(originOf(dueId(UNIQUE, 0, dueTime, false))).toEqual({
      dueTime,
      sequence: null,
      mayHaveGroup: false,
    });
  },
);

it('makes ids that version 0.2.0 accepts, with their shard and time', () => {
  for (const id of [
    dueId(UNIQUE, 11, 0, true),
    nextId(UNIQUE, 11, 1e12),
    keyedId(UNIQUE, 11, hashKey('a')),
  ]) {
    checkMessageId(id, 'refused');
    expect(id).toMatch(/^[0-9a-z]{1,40}$/);
    expect([shardOfId(id), timeOfId(id)]).toEqual([11, timeOfId(UNIQUE)]);
  }
});

it('assumes nothing about an id of version 0.2.0', () => {
  expect([shardOfId(UNIQUE), keyHashOf(UNIQUE)]).toEqual([null, null]);
  expect(originOf(UNIQUE)).toEqual({ dueTime: null, sequence: null, mayHaveGroup: true });
});
