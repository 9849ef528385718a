/** Copies a primary's users and settings to its standby. */
import { readSettings } from '../../backup/index.ts';
import { invalid } from '../../client/calls/index.ts';
import type { AckChange } from '../../wire/protocol/index.ts';
import type { Member } from '../stream/index.ts';

/** Throws INVALID_ARGUMENT unless both clusters are secure or both are open. */
export async function checkSecurity(primary: Member, standby: Member): Promise<void> {
  const [one, other] = await Promise.all([readSettings(primary.client), readSettings(standby.client)]);
  if ((one.access === null) === (other.access === null)) return;
  const [secure, open] = one.access === null ? [standby, primary] : [primary, standby];
  throw invalid(`${secure.name} is secure, but ${open.name} would let everybody read its data; secure both`);
}

/** Gives the standby the primary's default acknowledgement levels. Rejects with RingkeepError. */
export async function copySettings(primary: Member, standby: Member): Promise<void> {
  const [wanted, current] = await Promise.all([readSettings(primary.client), readSettings(standby.client)]);
  const [to, from] = [wanted, current].map(
    ({ acks }) =>
      new Map([['', acks.cluster], ...acks.keyspaces.map(({ keyspace, ack }) => [keyspace, ack] as const)]),
  );
  for (const keyspace of new Set([...from!.keys(), ...to!.keys()])) {
    if (to!.get(keyspace) === from!.get(keyspace)) continue;
    const change: AckChange = { keyspace, ack: to!.get(keyspace) ?? 'ACK_DEFAULT' };
    await standby.client.admin.callRouter('settings', (transport, at, hello, ms) =>
      transport.setAck(at, hello, change, ms),
    );
  }
}
