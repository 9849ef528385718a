/** Builds the registration that a simulated node sends when it attaches to a controller. */
import type { Register } from '../../../src/wire/protocol/messages.ts';
import type { SimNode } from './sim-node.ts';

/** Where a node stands, and whether it was started to join a cluster that exists. */
export type NodePlacement = Pick<Register, 'zone' | 'joins'>;

/** The starts that its directory remembers. */
interface FormatState extends Pick<Register, 'admittedBoot' | 'runs'> {
  reportedLogEnd(durableLsn: number): number;
}

/** Returns the register of a node that runs; `durableLsn`: where its WAL durably ends. */
export function buildRegister(
  { id, place, boot }: Pick<SimNode, 'id' | 'place' | 'boot'>,
  format: FormatState,
  durableLsn: number,
): Register {
  const { admittedBoot, runs } = format;
  return {
    ...place,
    address: `${id}:1`,
    clientAddress: `${id}:2`,
    pid: boot,
    admittedBoot,
    runs,
    durableLsn: format.reportedLogEnd(durableLsn),
  };
}
