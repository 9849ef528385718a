/** The page Queues: the lists of queues and consumer groups, or the one that the URL selects. */
import { useEffect, useState } from 'preact/hooks';
import type { Kind, Source } from '../../api/queues.ts';
import { allows } from '../../state/rights.ts';
import { linkTo, route } from '../../state/route.ts';
import type { ActiveSession } from '../../state/session.ts';
import { useStore } from '../../state/store.ts';
import { utf8 } from '../../text/bytes.ts';
import { Button, Form, TextField } from '../../ui/controls.tsx';
import { PageHeader } from '../../ui/panels.tsx';
import { Details } from './details.tsx';
import { SourceList } from './lists.tsx';

const KINDS: readonly Kind[] = ['queue', 'group'];
/** The keys of dead letters begin with this prefix, in the keyspace of their queue or group. */
const DEAD_PREFIX = utf8('dead:');

function NameFilter({ prefix }: { prefix: string }) {
  const [text, setText] = useState(prefix);
  useEffect(() => setText(prefix), [prefix]);
  return (
    <Form class="name-filter" onSubmit={() => location.assign(linkTo('queues', { prefix: text }))}>
      <TextField label="Names that begin with" value={text} onInput={setText} isCode />
      <Button icon="search" label="Filter the names" />
    </Form>
  );
}

/** Shows how much work waits in queues and consumer groups, and what has failed. */
export function QueuesPage({ grants }: ActiveSession) {
  const { query } = useStore(route);
  const prefix = query.get('prefix') ?? '';
  const kind = KINDS.find((one) => query.get(one));
  const source: Source | undefined = kind && { kind, name: query.get(kind)! };
  const keyspace = source ? `@${source.kind}:${source.name}` : '';
  const [round, setRound] = useState(0);
  const refresh = () => setRound((last) => last + 1);
  // The link that has led here is gone.
  useEffect(() => document.querySelector('h1')!.focus(), [keyspace]);
  return (
    <>
      <PageHeader title="Queues" summary="See how much work is waiting, and retry what has failed.">
        <div class="name-filter">
          {source ? (
            <a class="button plain" href={linkTo('queues')}>
              All queues and groups
            </a>
          ) : (
            <NameFilter prefix={prefix} />
          )}
          <Button icon="refresh" label="Refresh" onClick={refresh} />
        </div>
      </PageHeader>
      {source ? (
        <Details
          key={keyspace}
          source={source}
          round={round}
          canChange={allows(grants, 'write', keyspace, DEAD_PREFIX)}
          onChanged={refresh}
        />
      ) : (
        KINDS.map((one) => <SourceList key={`${one} ${prefix}`} kind={one} prefix={prefix} round={round} />)
      )}
    </>
  );
}
