/** Shows one key with its value, version and time to live, and leads to editing and deleting it. */
import { useEffect, useRef, useState } from 'preact/hooks';
import { hasCode, serverNow } from '../../api/http.ts';
import { CODEC_NAMES, type KeyName, KeyWriter, readValue, type StoredValue } from '../../api/keys.ts';
import { useAction, useLoad } from '../../state/loading.ts';
import { allows, type Grant } from '../../state/rights.ts';
import { formatKeyStrictly, parseKey, utf8 } from '../../text/bytes.ts';
import { formatBytes, formatDateTime, formatDuration } from '../../text/format.ts';
import { Button } from '../../ui/controls.tsx';
import { Dialog } from '../../ui/dialog.tsx';
import { Empty, ErrorNotice, Facts, Notice, Pending } from '../../ui/panels.tsx';
import { showToast } from '../../ui/toast.tsx';
import { Editor } from './editor.tsx';
import { linkToKeys, type Place } from './place.ts';
import { ValueView } from './value-view.tsx';

function TimeToLive({ expiresAt }: { expiresAt: number }) {
  const [now, setNow] = useState(serverNow);
  useEffect(() => {
    const timer = setInterval(() => setNow(serverNow()), 1_000);
    return () => clearInterval(timer);
  }, []);
  const leftMs = Math.ceil((expiresAt - now) / 1_000) * 1_000;
  return <span title={formatDateTime(expiresAt)}>{leftMs > 0 ? formatDuration(leftMs) : 'Expired'}</span>;
}

function download(name: string, { bytes }: StoredValue): void {
  const href = URL.createObjectURL(new Blob([bytes], { type: 'application/octet-stream' }));
  Object.assign(document.createElement('a'), { href, download: name }).click();
  URL.revokeObjectURL(href);
}

interface DeleteProps {
  readonly name: KeyName;
  readonly version: number;
  readonly onClose: () => void;
  readonly onDeleted: () => void;
}

function DeleteDialog({ name, version, onClose, onDeleted }: DeleteProps) {
  const { run, isBusy, error } = useAction();
  const [writer] = useState(() => new KeyWriter());
  const hasChanged = hasCode(error, 'CONDITION_FAILED');
  const remove = async (): Promise<void> => {
    await writer.delete(name, version);
    showToast('The key is deleted.');
    onDeleted();
  };
  return (
    <Dialog
      title="Delete this key?"
      isBusy={isBusy}
      onClose={onClose}
      onSubmit={hasChanged ? onClose : () => run(remove)}
      actions={
        <Button kind={hasChanged ? 'primary' : 'danger'} isBusy={isBusy}>
          {hasChanged ? 'Show the current value' : 'Delete'}
        </Button>
      }
    >
      <p>
        <code>{formatKeyStrictly(name.key)}</code> in{' '}
        {name.keyspace === '' ? (
          'the default keyspace'
        ) : (
          <>
            the keyspace <code>{formatKeyStrictly(utf8(name.keyspace))}</code>
          </>
        )}{' '}
        is deleted only if it still has version {version}. This cannot be undone.
      </p>
      {hasChanged ? (
        <Notice tone="warning" isAlert>
          Nothing was deleted, because the key has changed since you opened it.
        </Notice>
      ) : (
        <ErrorNotice error={error} isWrite />
      )}
    </Dialog>
  );
}

function Details({ label, value }: { label: string; value: StoredValue }) {
  const { version, codec, bytes, expiresAt } = value;
  return (
    <>
      <Facts
        facts={{
          Version: version === 0 ? 'None (salted)' : version,
          'Stored as': CODEC_NAMES[codec],
          Size: formatBytes(bytes.length),
          'Time to live': expiresAt === null ? 'Never expires' : <TimeToLive expiresAt={expiresAt} />,
        }}
      />
      <ValueView value={value} onDownload={() => download(label, value)} />
    </>
  );
}

interface Props {
  readonly place: Place;
  readonly grants: readonly Grant[];
  readonly writes: number;
  readonly onWritten: () => void;
}

/** The panel for one key. Its caller replaces it when another key is selected. */
export function ValuePanel({ place, grants, writes, onWritten }: Props) {
  const name = { keyspace: place.keyspace, key: parseKey(place.key) };
  const { data, error, isLoading, reload } = useLoad((signal) => readValue(name, signal), [writes]);
  const [dialog, setDialog] = useState<{ kind: 'edit' | 'delete'; value: StoredValue } | null>(null);
  const heading = useRef<HTMLHeadingElement>(null);
  useEffect(() => heading.current!.focus(), []);
  const close = () => location.assign(linkToKeys({ ...place, key: '' }));
  const closeDialog = (): void => {
    setDialog(null);
    reload();
  };
  const onDeleted = (): void => {
    onWritten();
    close();
  };
  return (
    <section class="card value-panel" aria-label="Selected key" aria-busy={isLoading}>
      <header>
        <h2 ref={heading} tabIndex={-1}>
          <code>{place.key}</code>
        </h2>
        <div class="row tight">
          {data !== null && data.version > 0 && allows(grants, 'write', name.keyspace, name.key) && (
            <>
              <Button
                icon="edit"
                isDisabled={isLoading}
                onClick={() => setDialog({ kind: 'edit', value: data })}
              >
                Edit
              </Button>
              <Button
                icon="trash"
                isDisabled={isLoading}
                onClick={() => setDialog({ kind: 'delete', value: data })}
              >
                Delete
              </Button>
            </>
          )}
          <Button kind="quiet" icon="refresh" label="Reload the value" onClick={reload} />
          <Button kind="quiet" icon="close" label="Close the value" onClick={close} />
        </div>
      </header>
      {data !== null ? (
        <Details label={place.key} value={data} />
      ) : isLoading || error !== null ? (
        <Pending error={isLoading ? null : error} />
      ) : (
        <Empty icon="key" title="This key does not exist">
          It may have expired or been deleted.
        </Empty>
      )}
      {dialog?.kind === 'edit' && (
        <Editor place={place} stored={dialog.value} onClose={closeDialog} onSaved={onWritten} />
      )}
      {dialog?.kind === 'delete' && (
        <DeleteDialog
          name={name}
          onDeleted={onDeleted}
          version={dialog.value.version}
          onClose={closeDialog}
        />
      )}
    </section>
  );
}
