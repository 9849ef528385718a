/** The dialog that salts a key, and the list of the keys that are salted. */
import { useState } from 'preact/hooks';
import { requestKey } from '../../api/keys.ts';
import type { HotKey, NamedKey, SaltedKey, SaltRequest, SaltResponse } from '../../api/types.ts';
import { useAction } from '../../state/loading.ts';
import { hotPoll } from '../../state/polls.ts';
import { formatKey, keyOf } from '../../text/bytes.ts';
import { formatList } from '../../text/format.ts';
import { Button, Segmented, Select } from '../../ui/controls.tsx';
import { Dialog } from '../../ui/dialog.tsx';
import { Badge, Card, ErrorNotice, Notice } from '../../ui/panels.tsx';
import { type Column, Table } from '../../ui/table.tsx';
import { showToast } from '../../ui/toast.tsx';
import { keyspaceLabel, linkToKeys } from '../keys/place.ts';

const COPIES = Object.fromEntries([1, 2, 3, 4, 5, 6, 7, 8].map((count) => [count, `${count}`]));

/** Spells the key of a row. */
export const labelOf = (row: NamedKey): string => formatKey(keyOf(row));
/** Identifies a row. */
export const idOf = (row: NamedKey): string => JSON.stringify([row.keyspace, labelOf(row)]);
/** Names the partition and the keyspace of a row. */
export const placeOf = ({ partition, keyspace }: NamedKey): string =>
  `partition ${partition}${keyspace === '' ? '' : `, keyspace ${keyspaceLabel(keyspace)}`}`;

/** The column that names a key and links to its value. */
export const KEY_COLUMN: Column<NamedKey> = {
  title: 'Key',
  kind: 'text',
  cell: (row) => (
    <>
      <a class="clipped" href={linkToKeys({ keyspace: row.keyspace, key: labelOf(row) })}>
        <code>{labelOf(row)}</code>
      </a>
      <small>{placeOf(row)}</small>
    </>
  ),
};

/** Explains what salting costs before it salts a key. */
export function SaltDialog({ hot, onClose }: { hot: HotKey; onClose: () => void }) {
  const [spread, setSpread] = useState(hot.counter && hot.writes > hot.reads ? 'increments' : 'reads');
  const [copies, setCopies] = useState('2');
  const { run, isBusy, error } = useAction();
  const isCounter = spread === 'increments';
  const salt = async (): Promise<void> => {
    const json: SaltRequest = { copies: Number(copies), counter: isCounter };
    const response = await requestKey(
      '/salts',
      { keyspace: hot.keyspace, key: keyOf(hot) },
      { method: 'PUT', json },
    );
    const made = ((await response.json()) as SaltResponse).copies.length;
    showToast(`The key is salted, with ${made} ${made === 1 ? 'copy' : 'copies'}.`);
    hotPoll.refresh();
    onClose();
  };
  return (
    <Dialog
      title={`Salt ${labelOf(hot)}`}
      isBusy={isBusy}
      onClose={onClose}
      onSubmit={() => run(salt)}
      actions={
        <Button kind="primary" isBusy={isBusy}>
          Salt the key
        </Button>
      }
    >
      {hot.counter && (
        <Segmented<string>
          label="Spread"
          options={{ reads: 'Spread reads', increments: 'Spread increments' }}
          value={spread}
          onChange={setSpread}
        />
      )}
      <p>
        {isCounter
          ? 'Increments go to sub-counters in other partitions, and a read adds them up.'
          : 'Other nodes hold copies of the key, and serve linearizable reads from them. Each write first invalidates the copies, so it takes longer and depends on those nodes.'}
      </p>
      <Select<string>
        label="Copies, at most one per node"
        options={COPIES}
        value={copies}
        onChange={setCopies}
      />
      {isCounter && (
        <Notice tone="warning">
          Until you unsalt it, this counter accepts only increments by 1 that do not return its value, such as{' '}
          <code>db.add(key)</code>. All other writes fail.
        </Notice>
      )}
      {!isCounter && hot.writes > 10 && (
        <Notice tone="warning">
          This key is written so often that its copies would be invalid most of the time.
        </Notice>
      )}
      <ErrorNotice error={error} isWrite />
    </Dialog>
  );
}

/** The card of salted keys, each with a button that unsalts it. */
export function SaltedKeys({ salts }: { salts: readonly SaltedKey[] }) {
  const { run, isBusy, error } = useAction();
  const unsalt = async (row: SaltedKey): Promise<void> => {
    await requestKey('/salts', { keyspace: row.keyspace, key: keyOf(row) }, { method: 'DELETE' });
    showToast('The key is no longer salted.');
    // The button is about to disappear.
    document.querySelector('h1')!.focus({ preventScroll: true });
    hotPoll.refresh();
  };
  const columns: Column<SaltedKey>[] = [
    KEY_COLUMN,
    { title: 'Home', cell: ({ node }) => node },
    { title: 'Copies on', cell: ({ copies }) => formatList(copies.map(({ node }) => node)) || '–' },
    { title: 'Salted', cell: ({ automatic }) => <Badge>{automatic ? 'automatically' : 'by hand'}</Badge> },
    {
      title: 'Action',
      kind: 'number',
      cell: (row) => (
        <Button label={`Unsalt ${labelOf(row)}`} isDisabled={isBusy} onClick={() => run(() => unsalt(row))}>
          Unsalt
        </Button>
      ),
    },
  ];
  return (
    <Card title="Salted keys" note="Their load is spread over several nodes">
      <ErrorNotice error={error} isWrite />
      <Table noun="salted keys" columns={columns} rows={salts} idOf={idOf} />
    </Card>
  );
}
