/** The page Keys: a list of the keys with a prefix, beside one key's value or the prefix's live changes. */
import { useLayoutEffect, useRef, useState } from 'preact/hooks';
import { requestJson } from '../../api/http.ts';
import { useLoad } from '../../state/loading.ts';
import { allows, type Grant, prefixesWith, readableKeyspaces } from '../../state/rights.ts';
import { route } from '../../state/route.ts';
import type { ActiveSession } from '../../state/session.ts';
import { useStore } from '../../state/store.ts';
import { formatKey, parseKey } from '../../text/bytes.ts';
import { Button, Form, Select, TextField } from '../../ui/controls.tsx';
import { Empty, PageHeader } from '../../ui/panels.tsx';
import { Editor } from './editor.tsx';
import { KeyList } from './key-list.tsx';
import { keyspaceLabel, linkToKeys, type Place, placeOf } from './place.ts';
import { ValuePanel } from './value-panel.tsx';
import { WatchPanel } from './watch-panel.tsx';

function Search({ place, grants }: { place: Place; grants: readonly Grant[] }) {
  const { keyspace } = place;
  const [prefix, setPrefix] = useState(place.prefix);
  useLayoutEffect(() => setPrefix(place.prefix), [place.prefix, keyspace]);
  const { data } = useLoad((signal) => requestJson<{ keyspaces: string[] }>('/keyspaces', { signal }), []);
  // Listing keyspaces asks every partition, so one that is created here is added instead of listing them again.
  const visited = useRef(new Set<string>()).current.add(keyspace);
  const names = new Set([...readableKeyspaces(grants, data?.keyspaces), ...visited]);
  return (
    <Form class="key-search" onSubmit={() => location.assign(linkToKeys({ keyspace, prefix }))}>
      <Select
        label="Keyspace"
        options={Object.fromEntries([...names].map((name) => [name, keyspaceLabel(name)]))}
        value={keyspace}
        onChange={(name) => location.assign(linkToKeys({ keyspace: name }))}
      />
      <TextField label="Prefix" value={prefix} onInput={setPrefix} placeholder="All keys" isCode />
      <Button icon="search" label="Search" />
    </Form>
  );
}

/** Browses, edits and watches keys. */
export function KeysPage({ grants }: ActiveSession) {
  const place = placeOf(useStore(route).query, grants);
  const { keyspace, prefix, key } = place;
  const [isWatching, setWatching] = useState(false);
  const [isCreating, setCreating] = useState(false);
  // Counts the writes of this page, after each of which the lists are loaded again.
  const [writes, setWrites] = useState(0);
  const onWritten = () => setWrites((count) => count + 1);
  const mayWatch = allows(grants, 'watch', keyspace, parseKey(prefix));
  const showsWatch = isWatching && mayWatch;
  const id = JSON.stringify([keyspace, prefix]);
  return (
    <>
      <PageHeader title="Keys" summary="Browse, edit and watch what the cluster stores.">
        {mayWatch && (
          <Button icon={showsWatch ? 'stop' : 'eye'} onClick={() => setWatching(!showsWatch)}>
            {showsWatch ? 'Stop watching' : 'Watch'}
          </Button>
        )}
        {prefixesWith(grants, 'write', keyspace).length > 0 && (
          <Button kind="primary" icon="plus" onClick={() => setCreating(true)}>
            New key
          </Button>
        )}
      </PageHeader>
      <div class="keys-layout">
        <section class="card key-browser" aria-label="Key browser">
          <Search place={place} grants={grants} />
          <KeyList key={id} place={place} grants={grants} writes={writes} />
        </section>
        <div class={`stack key-side${key === '' && !showsWatch ? ' unused' : ''}`}>
          {key !== '' && (
            <ValuePanel
              key={JSON.stringify([keyspace, key])}
              place={place}
              grants={grants}
              writes={writes}
              onWritten={onWritten}
            />
          )}
          {showsWatch && <WatchPanel key={id} place={place} />}
          {key === '' && !showsWatch && (
            <div class="card">
              <Empty icon="key" title="No key is selected">
                Select a key to see its value, its version and its time to live.
              </Empty>
            </div>
          )}
        </div>
      </div>
      {isCreating && (
        <Editor
          place={{ ...place, key: prefix }}
          stored={null}
          onClose={() => setCreating(false)}
          onSaved={(name) => {
            onWritten();
            const kept = name.keyspace === keyspace && { prefix };
            location.assign(linkToKeys({ keyspace: name.keyspace, ...kept, key: formatKey(name.key) }));
          }}
        />
      )}
    </>
  );
}
