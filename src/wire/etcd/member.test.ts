import { expect, it } from 'vitest';
import { dialsAfterRefusal } from '../../../test/support/refusing-port.ts';
import { Member } from './member.ts';

it('does not reconnect to a port after it was refused there and closed', async () => {
  const call = (address: string) => {
    const member = new Member(address, null);
    return member.call('txn', {}, '', Date.now() + 60_000).finally(() => member.close());
  };
  // The first back-off of grpc-js is a second, and a fifth more or less.
  expect(await dialsAfterRefusal(call, 1_500)).toBe(0);
});
