/** Spells the names and figures that the lists and the details of the page Queues share. */
import type { GroupFigures } from '../../api/types.ts';
import { formatKeyStrictly, utf8 } from '../../text/bytes.ts';
import { formatNumber } from '../../text/format.ts';
import { keyspaceLabel } from '../keys/place.ts';

/** Spells a user's text so that invisible characters show. */
export const spell = (text: string): string => formatKeyStrictly(utf8(text));

/** Spells a group's lag, with a plus sign if it is only a lower bound. */
export const lagOf = ({ lag, isLagExact }: GroupFigures): string =>
  `${formatNumber(lag)}${isLagExact ? '' : '+'}`;

/** Says which keys a group consumes. */
export function rangeOf({ keyspace, prefix }: GroupFigures): string {
  const keys = prefix === '' ? 'All keys' : `Keys with the prefix “${spell(prefix)}”`;
  return keyspace === '' ? keys : `${keys} in the keyspace ${keyspaceLabel(keyspace)}`;
}
