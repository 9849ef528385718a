/** The page Cluster: nodes by zone, routers, replica moves, links, splits, backups and partitions. */

import type { StatusResponse } from '../../api/types.ts';
import { live } from '../../state/live.ts';
import { statusPoll } from '../../state/polls.ts';
import { useStore } from '../../state/store.ts';
import { asSentence, formatCount } from '../../text/format.ts';
import { Notice, PageHeader, Pending } from '../../ui/panels.tsx';
import { BackupsCard } from './backups.tsx';
import { LinksCard } from './links.tsx';
import { MovesCard } from './moves.tsx';
import { PartitionsCard } from './partitions.tsx';
import { NodesCard, RoutersCard } from './processes.tsx';
import { SplitsCard } from './splits.tsx';

function summaryOf({ nodes, partitionCount, replicationFactor }: StatusResponse): string {
  const zones = new Set(nodes.map(({ zone }) => zone).filter((zone) => zone !== ''));
  const where = zones.size > 0 ? ` in ${formatCount(zones.size, 'zone')}` : '';
  return `${formatCount(nodes.length, 'node')}${where}, and ${formatCount(partitionCount, 'partition')} with a replication factor of ${replicationFactor}.`;
}

/** Shows where the cluster's processes run and where its data is. */
export function ClusterPage() {
  const { frame, events, error: liveError } = useStore(live);
  const { data, error } = statusPoll.use(events.at(-1));
  const status = data !== null && data.nodes.length + data.routers.length > 0 ? data : null;
  const figures = liveError === null ? frame : null;
  const processes = status === null ? [] : [...status.nodes, ...status.routers];
  const hasEncryption = processes.some(({ encryption }) => encryption === 'encrypted');
  const mix = status?.problems.filter(
    ({ kind }) => kind === 'node_not_encrypted' || kind === 'partly_encrypted',
  );
  return (
    <>
      <PageHeader title="Cluster" summary={status ? summaryOf(status) : 'Nodes, routers and partitions.'} />
      {status === null ? (
        <div class="card">
          <Pending error={error ?? (data && new Error(data.problems[0]?.message))} />
        </div>
      ) : (
        <>
          {error !== null && (
            <Notice tone="warning">
              {liveError === null && asSentence(error.message)} This page shows the last known state.
            </Notice>
          )}
          {mix?.map(({ message, action }) => (
            <Notice key={message} tone="warning">
              {message} {action}
            </Notice>
          ))}
          <NodesCard nodes={status.nodes} figures={figures?.nodes ?? []} hasEncryption={hasEncryption} />
          <div class="columns">
            <RoutersCard
              routers={status.routers}
              figures={figures?.routers ?? []}
              hasEncryption={hasEncryption}
            />
            <MovesCard moves={status.moves} />
          </div>
          <LinksCard status={status} />
          <SplitsCard splits={status.splits} />
          <BackupsCard status={status} />
          <PartitionsCard nodes={status.nodes} isReadOnly={Boolean(status.links?.primary)} />
        </>
      )}
    </>
  );
}
