/** The page Playground: start a load, break a node, and watch the failover beside the check for lost writes. */
import { useState } from 'preact/hooks';
import { ApiError } from '../../api/http.ts';
import type { LoadState } from '../../api/types.ts';
import { WRITES } from '../../charts/kinds.ts';
import { TimeChart } from '../../charts/time-chart.tsx';
import { live } from '../../state/live.ts';
import { type Action, useAction } from '../../state/loading.ts';
import { acceptLinkToken, upToken } from '../../state/session.ts';
import { useStore } from '../../state/store.ts';
import { formatDuration, formatNumber } from '../../text/format.ts';
import { Button, Form, Segmented, TextField } from '../../ui/controls.tsx';
import { momentOf, Timeline } from '../../ui/health.tsx';
import { Card, Empty, ErrorNotice, Notice, PageHeader, Pending } from '../../ui/panels.tsx';
import { deeds, playgroundPoll, startLoad, stopLoad, type WatchedState } from './actions.ts';
import { Check } from './check.tsx';
import { NetworkCard } from './network.tsx';
import { NodesCard } from './nodes.tsx';

const HEADER = {
  title: 'Playground',
  summary: 'Start a load, break a node or a link, and see that no write is lost.',
};
const RATES = { 50: '50/s', 200: '200/s', 1000: '1,000/s' };
const FAULT_EVENTS = ['node_down', 'node_stopped', 'leaders_lost'];
const SPAN_MS = 30_000;

function LoadControls({ load, action }: { load: LoadState | null; action: Action }) {
  const [rate, setRate] = useState('200');
  const [hotKey, setHotKey] = useState(false);
  const isRunning = load?.phase === 'running';
  const toggle = () => action.run(() => (isRunning ? stopLoad() : startLoad({ rate: Number(rate), hotKey })));
  return (
    <>
      {isRunning ? (
        <span class="muted">
          {formatNumber(load.rate)} writes/s{load.hotKey && ' and a hot key'}, for{' '}
          {formatDuration(load.remainingMs)} more
        </span>
      ) : (
        <div class="row">
          <label class="checkbox">
            <input type="checkbox" checked={hotKey} onChange={() => setHotKey(!hotKey)} />
            With a hot key
          </label>
          <Segmented<string> label="Writes per second" options={RATES} value={rate} onChange={setRate} />
        </div>
      )}
      <Button
        kind={isRunning ? 'plain' : 'primary'}
        icon={isRunning ? 'stop' : 'play'}
        isBusy={action.isBusy || load?.phase === 'checking'}
        onClick={toggle}
      >
        {isRunning ? 'Stop the load' : 'Start a load'}
      </Button>
    </>
  );
}

function Stage({ state }: { state: WatchedState }) {
  const { load, nodes } = state;
  const { points, events } = useStore(live);
  const own = useStore(deeds);
  // The formation of the cluster, before the page was opened, is not part of the experiment.
  const since = Math.min(points[0]?.time ?? Infinity, load?.startedAt ?? Infinity);
  const moments = [...own, ...events.filter(({ time }) => time >= since).map(momentOf)].sort(
    (a, b) => a.time - b.time,
  );
  const faults = [
    ...own.filter(({ tone }) => tone !== 'neutral'),
    ...events.filter(({ kind }) => FAULT_EVENTS.includes(kind)),
  ];
  return (
    <>
      <Check load={load} faultAt={Math.max(0, ...faults.map(({ time }) => time))} />
      <div class="playground">
        <NodesCard nodes={nodes} isLoaded={load?.phase === 'running'} />
        <Card title="Writes per second">
          <TimeChart kind={WRITES} points={points} moments={moments} spanMs={SPAN_MS} height={196} />
        </Card>
        <NetworkCard state={state} />
        <Card title="What happened" class="playground-events">
          <Timeline moments={moments} whenEmpty="Break a node, and the steps of the failover appear here." />
        </Card>
      </div>
      {load?.lastError && <Notice tone="warning">The latest error of the load was {load.lastError}</Notice>}
    </>
  );
}

/** Asks for the link of `up`. A page that was opened by its address alone may not control processes. */
function Locked({ wasRefused }: { wasRefused: boolean }) {
  const [link, setLink] = useState('');
  const unlock = (): void => {
    acceptLinkToken(link.trim().split('#token=').at(-1)!);
    playgroundPoll.refresh();
  };
  return (
    <>
      <PageHeader {...HEADER} />
      <div class="card">
        <Empty icon="lock" title={wasRefused ? 'This link is no longer valid' : 'The playground is locked'}>
          <p>
            It kills real processes, so it needs the link that <code>ringkeep up</code> prints each time it
            starts. Open that link, or paste it here.
          </p>
          <Form class="unlock" onSubmit={unlock}>
            <TextField label="Link" value={link} onInput={setLink} isSecret isRequired />
            <Button kind="primary">Unlock</Button>
          </Form>
        </Empty>
      </div>
    </>
  );
}

function Unlocked() {
  const { data, error } = playgroundPoll.use();
  const action = useAction();
  if (error instanceof ApiError && (error.status === 401 || error.status === 403))
    return <Locked wasRefused />;
  const state = error === null ? data : null;
  return (
    <>
      <PageHeader {...HEADER}>{state && <LoadControls load={state.load} action={action} />}</PageHeader>
      <ErrorNotice error={action.error} />
      {state === null ? (
        <div class="card">
          <Pending error={error} />
        </div>
      ) : (
        <Stage state={state} />
      )}
    </>
  );
}

/** Lets the user break a cluster of `ringkeep up`. */
export function PlaygroundPage() {
  return useStore(upToken) === null ? <Locked wasRefused={false} /> : <Unlocked />;
}
