/** How salted keys are shown: where their homes are, and which of their copies answer. */
import type { SaltedKeyFigures } from '../../client/index.ts';
import { keyJson, textOf } from '../../common/text.ts';
import { formatTable } from '../shared/index.ts';

/** A salted key in the output of `status --json`; one that is not UTF-8 as its bytes in base64. */
export type SaltSummary = Omit<SaltedKeyFigures, 'key'> & {
  readonly key: string | { readonly $base64: string };
};

function formatLocation(node: string, partition: number): string {
  return node === '' ? `partition ${partition}` : `${node} (partition ${partition})`;
}

/** Returns a table of salted keys. */
export function saltsTable(salts: readonly SaltedKeyFigures[]): string {
  const rows = salts.map(({ keyspace, key, partition, node, copies, waitingWrites, automatic }) => {
    const copyTexts = copies.map(
      (copy) => `${formatLocation(copy.node, copy.partition)}${copy.held ? '' : ', not now'}`,
    );
    return [
      ...[keyJson(key), keyspace === '' ? '-' : keyspace, formatLocation(node, partition)],
      ...[
        copyTexts.length === 0 ? '-' : copyTexts.join('; '),
        `${waitingWrites}`,
        automatic ? 'itself' : 'hand',
      ],
    ];
  });
  return formatTable([['SALTED KEY', 'KEYSPACE', 'HOME', 'COPIES', 'WRITES WAITING', 'BY'], ...rows]);
}

/** Returns salted keys as they stand in JSON. */
export function summarizeSalts(salts: readonly SaltedKeyFigures[]): SaltSummary[] {
  return salts.map((salted) => ({
    ...salted,
    key: textOf(salted.key) ?? { $base64: Buffer.from(salted.key).toString('base64') },
  }));
}
