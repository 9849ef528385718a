/** Shows the result of the running check that no acknowledged write is missing. */
import type { LoadState } from '../../api/types.ts';
import { formatCount, formatDuration, formatNumber } from '../../text/format.ts';
import { Stat } from '../../ui/figures.tsx';
import { Icon } from '../../ui/icon.tsx';
import { Notice, type Tone } from '../../ui/panels.tsx';

/** The verdict claims no more than the check has read. `word` changes rarely, so it can be announced. */
function verdictOf(load: LoadState | null): { tone: Tone; word: string } {
  if (load === null) return { tone: 'neutral', word: 'Start a load to begin the check' };
  if (load.missing > 0) return { tone: 'bad', word: 'Acknowledged writes are lost' };
  if (load.phase === 'running') return { tone: 'good', word: 'Each write is being read back' };
  if (load.phase === 'checking') return { tone: 'good', word: 'Reading all keys once more' };
  return load.verified < load.acknowledged || load.recheckRemaining > 0
    ? { tone: 'warning', word: 'Not all writes could be read back' }
    : { tone: 'good', word: 'Every acknowledged write was found' };
}

function recheckNote({ recheckRemaining, rechecks }: LoadState): string {
  if (recheckRemaining > 0) return `rechecking ${formatCount(recheckRemaining, 'key')}`;
  return rechecks > 0 ? `and ${formatCount(rechecks, 'full recheck')}` : 'and again after each fault';
}

/** The figures of a load, or their places before the first load. */
export function Check({ load }: { load: LoadState | null }) {
  const { tone, word } = verdictOf(load);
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
