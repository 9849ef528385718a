/** Shows a split of the partitions that is in progress or recommended. */
import type { Splits } from '../../api/types.ts';
import { asSentence, formatBytes, formatCount, formatNumber } from '../../text/format.ts';
import { Meter } from '../../ui/figures.tsx';
import { Badge, Card } from '../../ui/panels.tsx';

/** The card of splits. It is absent while there is nothing to report. */
export function SplitsCard({ splits }: { splits: Splits | null }) {
  if (splits === null) return null;
  const { state, partitions, target, bytesLeft, purging, waitingFor, recommendation } = splits;
  if (state === 'idle')
    return (
      recommendation && (
        <Card
          title="Split"
          note={asSentence(recommendation.reason)}
          actions={<Badge tone="warning">recommended</Badge>}
        >
          <p class="card-body">
            The cluster should have {formatCount(recommendation.partitions, 'partition')}.{' '}
            {waitingFor === ''
              ? 'The command “ringkeep split --plan” shows what that takes.'
              : `The automatic split is held back, because ${waitingFor}.`}
          </p>
        </Card>
      )
    );
  return (
    <Card
      title="Split"
      note={waitingFor && asSentence(waitingFor)}
      actions={<Badge tone="neutral">{state}</Badge>}
    >
      <div class="card-body">
        <Meter fraction={partitions / target}>
          {formatNumber(partitions)} of {formatCount(target, 'partition')}
          {bytesLeft > 0 && `, about ${formatBytes(bytesLeft)} left to copy`}
          {purging > 0 && `, ${formatCount(purging, 'replica')} deleting the keys that moved`}
        </Meter>
      </div>
    </Card>
  );
}
