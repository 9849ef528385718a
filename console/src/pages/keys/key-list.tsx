/** Lists the keys and folders below a prefix. */
import { useEffect, useRef, useState } from 'preact/hooks';
import { serverNow } from '../../api/http.ts';
import { countKeys, type KeyRange, type ScanStart, scanKeys } from '../../api/ranges.ts';
import { useLoad } from '../../state/loading.ts';
import { allows, type Grant, prefixesWith } from '../../state/rights.ts';
import { Store, useStore } from '../../state/store.ts';
import { formatKey, parseKey, utf8 } from '../../text/bytes.ts';
import { asSentence, formatCount, formatDuration } from '../../text/format.ts';
import { Button, Pager, Segmented } from '../../ui/controls.tsx';
import { Icon } from '../../ui/icon.tsx';
import { Empty, Pending } from '../../ui/panels.tsx';
import { FIRST_PAGE, listPage, parentOf, ROWS_PER_PAGE, type Row } from './listing.ts';
import { linkToKeys, type Place } from './place.ts';

/** After this time, a page of folders starts no further scan, even if it is not full. */
const PAGE_MS = 5_000;

const layout = new Store<'folders' | 'flat'>('folders');
/** Whether a link of the previous list has led here. That link is gone, so the new list takes the focus. */
let wantsFocus = false;
const passFocusOn = (): void => {
  wantsFocus = true;
};

interface Props {
  readonly place: Place;
  readonly grants: readonly Grant[];
  readonly writes: number;
}

function Rows({ rows, place }: { rows: readonly Row[]; place: Place }) {
  const { keyspace, prefix } = place;
  return (
    <ul class="key-rows" aria-label="Keys">
      {rows.map(({ key, isFolder, expiresAt }) => {
        const name = formatKey(key);
        const shared = name.startsWith(prefix) && name !== prefix ? prefix : '';
        return (
          <li key={name}>
            <a
              href={linkToKeys(isFolder ? { keyspace, prefix: name } : { ...place, key: name })}
              aria-current={!isFolder && name === place.key}
              aria-label={isFolder ? `Folder ${name}` : undefined}
              onClick={isFolder ? passFocusOn : undefined}
            >
              <Icon name={isFolder ? 'folder' : 'key'} />
              <code>
                <span class="muted">{shared}</span>
                {name.slice(shared.length)}
              </code>
              {expiresAt !== null && (
                <small>{formatDuration(Math.max(0, expiresAt - serverNow()))} left</small>
              )}
              {isFolder && <Icon name="right" />}
            </a>
          </li>
        );
      })}
    </ul>
  );
}

/** Counts only on request, because the nodes then read every key in the range. */
function Count({ range }: { range: KeyRange }) {
  const [isWanted, setWanted] = useState(false);
  const { data, error, isLoading, reload } = useLoad(
    async (signal) => (isWanted ? countKeys(range, signal) : null),
    [isWanted],
  );
  return (
    <div class="row">
      <Button kind="quiet" isBusy={isWanted && isLoading} onClick={isWanted ? reload : () => setWanted(true)}>
        Count keys
      </Button>
      <span role="status">
        {error ? asSentence(error.message) : data !== null && formatCount(data, 'key')}
      </span>
    </div>
  );
}

function Pages({ place, writes, isFlat }: Props & { isFlat: boolean }) {
  const range = { keyspace: place.keyspace, prefix: parseKey(place.prefix) };
  const [starts, setStarts] = useState<readonly ScanStart[]>([FIRST_PAGE]);
  const [firstRows, setFirstRows] = useState<readonly Row[]>([]);
  const { data, error, isLoading, reload } = useLoad(
    (signal) => {
      const scan = (from: ScanStart) => scanKeys(range, from, ROWS_PER_PAGE, signal);
      const deadline = performance.now() + PAGE_MS;
      return listPage(scan, starts.at(-1)!, isFlat ? null : range.prefix.length, (rows) => {
        setFirstRows(rows);
        return performance.now() < deadline;
      });
    },
    [starts.length, writes],
  );
  const next = isLoading ? null : data?.next;
  const rows = data?.rows ?? (isLoading ? firstRows : []);
  return (
    <>
      <div key={starts.length} class="key-scroll" aria-busy={isLoading}>
        {rows.length > 0 && <Rows rows={rows} place={place} />}
        {data === null && <Pending error={isLoading ? null : error} />}
        {data?.rows.length === 0 && (
          <Empty icon="search" title={starts.length > 1 ? 'No more keys' : 'No keys'}>
            {starts.length === 1 &&
              (place.prefix === '' ? 'This keyspace is empty.' : 'No key begins with this prefix.')}
          </Empty>
        )}
      </div>
      <Pager
        noun="keys"
        onPrevious={starts.length > 1 ? () => setStarts(starts.slice(0, -1)) : null}
        onNext={next ? () => setStarts([...starts, next]) : null}
      >
        <div class="row tight">
          <Button kind="quiet" icon="refresh" label="Reload the list" onClick={reload} />
          <Count key={writes} range={range} />
        </div>
      </Pager>
    </>
  );
}

/** The cluster refuses a scan that is wider than a grant, so the user's own prefixes are offered instead. */
function OwnPrefixes({ place, grants }: Props) {
  const prefixes = prefixesWith(grants, 'read', place.keyspace);
  if (prefixes.length === 0)
    return (
      <Empty icon="lock" title="You may not read this keyspace">
        An administrator can grant you the right “read”.
      </Empty>
    );
  return (
    <div class="key-scroll">
      <p class="muted">You may browse these prefixes:</p>
      <Rows
        rows={prefixes.map((prefix) => ({ key: utf8(prefix), isFolder: true, expiresAt: null }))}
        place={place}
      />
    </div>
  );
}

/** The list for one keyspace and prefix. Its caller replaces it when either changes. */
export function KeyList(props: Props) {
  const { keyspace, prefix } = props.place;
  const mode = useStore(layout);
  const toolbar = useRef<HTMLDivElement>(null);
  useEffect(() => {
    if (wantsFocus) toolbar.current?.focus();
    wantsFocus = false;
  }, []);
  if (!allows(props.grants, 'read', keyspace, parseKey(prefix))) return <OwnPrefixes {...props} />;
  const parent = parentOf(parseKey(prefix));
  const mayGoUp = prefix !== '' && allows(props.grants, 'read', keyspace, parent);
  return (
    <>
      <div class="key-toolbar" ref={toolbar} tabIndex={-1}>
        {mayGoUp ? (
          <a href={linkToKeys({ keyspace, prefix: formatKey(parent) })} onClick={passFocusOn}>
            <Icon name="left" />
            Up one level
          </a>
        ) : (
          <span class="muted">{prefix === '' ? 'All keys' : 'Keys with this prefix'}</span>
        )}
        <Segmented
          label="Layout"
          options={{ folders: 'Folders', flat: 'Flat' }}
          value={mode}
          onChange={(value) => layout.set(value)}
        />
      </div>
      <Pages key={mode} {...props} isFlat={mode === 'flat'} />
    </>
  );
}
