/** The page Overview: health, live throughput and latency, slow requests and recent events. */
import { span } from '../../charts/canvas.ts';
import { LATENCY, THROUGHPUT } from '../../charts/kinds.ts';
import { SpanPicker } from '../../charts/span-picker.tsx';
import { TimeChart } from '../../charts/time-chart.tsx';
import { healthOf, type Live, live } from '../../state/live.ts';
import { useStore } from '../../state/store.ts';
import { asSentence, formatBytes, formatCount, formatDuration, formatNumber } from '../../text/format.ts';
import { Stat } from '../../ui/figures.tsx';
import { HEALTH_LOOKS, momentOf, SEVERITY_TONES, Timeline } from '../../ui/health.tsx';
import { Icon } from '../../ui/icon.tsx';
import { Badge, Card, PageHeader } from '../../ui/panels.tsx';
import { SlowRequests } from './slow-requests.tsx';

/** Shows the commands that a message quotes in backticks as code. */
function withCode(text: string) {
  return text.split('`').map((part, index) => (index % 2 === 1 ? <code>{part}</code> : part));
}

function HealthCard({ state }: { state: Live }) {
  const { tone, title, meaning } = HEALTH_LOOKS[healthOf(state)];
  const { frame, error } = state;
  const problems = error === null ? (frame?.problems ?? []) : [];
  return (
    <section class={`card health ${tone}`} aria-label="Health">
      <header>
        <Icon name={tone} />
        <div>
          <h2>{title}</h2>
          <p>{error === null && frame?.error ? asSentence(frame.error) : meaning}</p>
        </div>
      </header>
      {problems.length > 0 && (
        <ul>
          {problems.map(({ kind, subject, severity, message, action }) => (
            <li key={`${kind} ${subject}`}>
              <Badge tone={SEVERITY_TONES[severity]}>{severity}</Badge>
              <div>
                <p>{withCode(message)}</p>
                <p class="muted">{withCode(action)}</p>
              </div>
            </li>
          ))}
        </ul>
      )}
    </section>
  );
}

function Figures({ state }: { state: Live }) {
  const frame = state.error === null && state.frame?.error === null ? state.frame : null;
  const { total, nodes = [] } = frame ?? {};
  const up = nodes.filter(({ state }) => state === 'up' || state === 'draining');
  const avoided = nodes.filter((node) => node.avoided !== null).length;
  const stored = frame && nodes.reduce((sum, { disk }) => sum + (disk?.usedBytes ?? 0), 0);
  return (
    <dl class="card stats">
      <Stat
        label="Calls per second"
        value={formatNumber(total?.perSecond)}
        note={total && `${formatNumber(total.errorsPerSecond)} errors per second`}
      />
      <Stat
        label="Latency, p99"
        value={formatDuration(total?.p99Ms)}
        note={total && (total.p50Ms === null ? 'no calls' : `median ${formatDuration(total.p50Ms)}`)}
      />
      <Stat
        label="Nodes up"
        value={frame ? `${up.length} of ${nodes.length}` : '–'}
        note={
          frame &&
          (avoided > 0 ? `${avoided} avoided as sick` : formatCount(frame.partitionCount, 'partition'))
        }
      />
      <Stat label="On disk" value={formatBytes(stored)} note={frame && 'with all replicas and logs'} />
    </dl>
  );
}

/** Shows how the cluster is doing right now. */
export function OverviewPage() {
  const state = useStore(live);
  const moments = state.events.map(momentOf);
  const chart = { points: state.points, moments, spanMs: Number(useStore(span)), height: 210 };
  return (
    <>
      <PageHeader title="Overview" summary="How the cluster is doing right now.">
        <SpanPicker />
      </PageHeader>
      <HealthCard state={state} />
      <Figures state={state} />
      <div class="columns">
        <Card title="Throughput" note="Calls per second, from all clients">
          <TimeChart kind={THROUGHPUT} {...chart} />
        </Card>
        <Card title="Latency" note="Of successful calls, measured at the servers">
          <TimeChart kind={LATENCY} {...chart} />
        </Card>
      </div>
      <div class="columns wide-first">
        <SlowRequests />
        <Card title="Events" note="Also marked on the charts">
          <Timeline moments={moments} whenEmpty="Failovers, and nodes that come and go, appear here." />
        </Card>
      </div>
    </>
  );
}
