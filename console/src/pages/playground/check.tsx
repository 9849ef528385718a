/** Shows the result of the running check that no acknowledged write is missing. */
import type { LoadState } from '../../api/types.ts';
import { formatCount, formatDuration, formatNumber } from '../../text/format.ts';
import { Stat } from '../../ui/figures.tsx';
import { Icon } from '../../ui/icon.tsx';
import { Notice } from '../../ui/panels.tsx';
import { verdictOf, type WatchedLoad } from './verdict.ts';

function recheckNote({ recheckRemaining, rechecks }: LoadState): string {
  if (recheckRemaining > 0) return `rechecking ${formatCount(recheckRemaining, 'key')}`;
  return rechecks > 0 ? `and ${formatCount(rechecks, 'full recheck')}` : 'and again after each fault';
}

/** The figures of a load, or their places before the first load. `faultAt` is the time of the latest fault. */
export function Check({ load, faultAt }: { load: WatchedLoad | null; faultAt: number }) {
  const { tone, word } = verdictOf(load, faultAt);
  return (
    <section class="stack" aria-label="Check for lost writes">
      <dl class="card stats check">
        <div class={`stat verdict ${tone}`}>
          <dt>Missing writes</dt>
          <dd>
            <strong>
              <Icon name={tone} />
              {formatNumber(load?.missing)}
            </strong>
            <small role="status">{word}</small>
          </dd>
        </div>
        <Stat
          label="Acknowledged"
          value={formatNumber(load?.acknowledged)}
          note={
            load
              ? `${formatNumber(load.failed)} refused, ${formatNumber(load.unknown)} unanswered`
              : 'writes on a quorum of disks'
          }
        />
        <Stat
          label="Read back"
          value={formatNumber(load?.verified)}
          note={load ? recheckNote(load) : 'and again after each fault'}
        />
        <Stat
          label="Longest pause"
          value={formatDuration(load?.longestPauseMs)}
          note="that a write has waited"
        />
      </dl>
      {load !== null && load.missing > 0 && (
        <Notice tone="bad">
          Missing in the keyspace {load.keyspace}: <code>{load.missingKeys.join(', ')}</code>
        </Notice>
      )}
    </section>
  );
}
