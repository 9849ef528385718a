import { expect, it } from 'vitest';
import { dialsAfterRefusal } from '../../../test/support/refusing-port.ts';
import { makeHello } from '../protocol/index.ts';
import { grpcConnector } from './connections.ts';
import { RECONNECT_MS_MIN } from './intervals.ts';

it('does not reconnect to a port after a call was refused there', async () => {
  const call = (address: string) => grpcConnector.adminStatus(address, makeHello({ role: 'client' }), 3_000);
  expect(await dialsAfterRefusal(call, 5 * RECONNECT_MS_MIN)).toBe(0);
});
