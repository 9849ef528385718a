/** Puts the cluster's health and its events into words and colors. */
import type { ClusterEvent, Severity } from '../api/types.ts';
import { formatClock, formatDateTime } from '../text/format.ts';
import { Icon } from './icon.tsx';
import { Empty, Scroller, type Tone } from './panels.tsx';

export const HEALTH_LOOKS = {
  healthy: { tone: 'good', title: 'Healthy', meaning: 'All keys are available.' },
  degraded: {
    tone: 'warning',
    title: 'Degraded',
    meaning: 'All keys are available, but redundancy is lost or a failure is near.',
  },
  unavailable: { tone: 'bad', title: 'Unavailable', meaning: 'At least some keys cannot be written.' },
  offline: { tone: 'bad', title: 'Not connected', meaning: 'The health of the cluster is unknown.' },
  checking: { tone: 'neutral', title: 'Checking…', meaning: 'The first health check is running.' },
} as const;

export const SEVERITY_TONES: Readonly<Record<Severity, Tone>> = {
  critical: 'bad',
  warning: 'warning',
  notice: 'neutral',
};

const RECOVERIES: readonly ClusterEvent['kind'][] = [
  'node_back',
  'node_trusted',
  'leaders_elected',
  'moves_finished',
];

/** The short form of each event, for charts. `#` stands for its subject. Lost leaders are implied by the node's mark. */
const EVENT_LABELS: Readonly<Record<ClusterEvent['kind'], string>> = {
  node_joined: '# joined',
  node_down: '# down',
  node_stopped: '# stopped',
  node_back: '# back',
  node_avoided: '# avoided',
  node_trusted: '# trusted',
  node_draining: '# draining',
  node_left: '# left',
  leaders_lost: '',
  leaders_elected: 'new leaders',
  leaders_moved: 'leaders moved',
  sick_leaders_replaced: 'leaders moved',
  moves_started: 'moves started',
  moves_finished: 'moves done',
  split_started: 'split started',
  partitions_split: 'partitions split',
  controller_changed: 'new controller',
  role_changed: 'new role',
  router_joined: '# joined',
  router_left: '# left',
  partitions_recovered: 'partitions recovered',
  transaction_settled: 'transaction settled',
};

/** Something that happened, for the list of events and for the marks on charts. */
export interface Moment {
  readonly time: number;
  readonly tone: Tone;
  readonly label: string;
  readonly message: string;
}

/** Converts an event of the cluster. */
export function momentOf({ time, kind, severity, subject, message }: ClusterEvent): Moment {
  const tone = RECOVERIES.includes(kind) ? 'good' : SEVERITY_TONES[severity];
  return { time, tone, message, label: (EVENT_LABELS[kind] ?? kind).split('#').join(subject) };
}

/** Lists moments, the newest first. It is no live region, because a failover would flood a screen reader. */
export function Timeline({ moments, whenEmpty }: { moments: readonly Moment[]; whenEmpty: string }) {
  if (moments.length === 0)
    return (
      <Empty icon="clock" title="No events">
        {whenEmpty}
      </Empty>
    );
  return (
    <Scroller label="Events, the newest first" class="timeline">
      <ol>
        {moments.toReversed().map(({ time, tone, message }) => (
          <li key={`${time} ${message}`} class={tone}>
            <Icon name={tone} />
            <span>{message}</span>
            <time title={formatDateTime(time)}>{formatClock(time)}</time>
          </li>
        ))}
      </ol>
    </Scroller>
  );
}
