import { expect, it } from 'vitest';
import { GATEWAY_CONNECTIONS_MAX } from '../../common/limits.ts';
import { checkRoomToWait, connectionsMaxFor } from './connection-room.ts';

it('leaves files for the connections to the cluster', () => {
  expect([1_024, 20_000, 65_536, null].map(connectionsMaxFor)).toEqual([
    768,
    17_952,
    GATEWAY_CONNECTIONS_MAX,
    GATEWAY_CONNECTIONS_MAX,
  ]);
});

it('keeps an eighth of the connections for short requests', () => {
  expect(() => checkRoomToWait(700, 800)).not.toThrow();
  expect(() => checkRoomToWait(701, 800)).toThrow('raise its limit on open files');
});
