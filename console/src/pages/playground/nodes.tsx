/** Shows the nodes of the playground, with the buttons that start and end their faults. */

import type { PlaygroundNode } from '../../api/types.ts';
import { live } from '../../state/live.ts';
import { useAction } from '../../state/loading.ts';
import { partitionsPoll } from '../../state/polls.ts';
import { useStore } from '../../state/store.ts';
import { formatCount } from '../../text/format.ts';
import { Button } from '../../ui/controls.tsx';
import { NodeName } from '../../ui/figures.tsx';
import type { IconName } from '../../ui/icon.tsx';
import { Badge, Card, ErrorNotice } from '../../ui/panels.tsx';
import { actOnNode, type NodeAction } from './actions.ts';
import { Ring, workingLeaders } from './ring.tsx';

const LOOKS = {
  running: { tone: 'good', word: 'running' },
  paused: { tone: 'warning', word: 'paused' },
  down: { tone: 'bad', word: 'killed' },
  starting: { tone: 'neutral', word: 'starting' },
  slow: { tone: 'warning', word: 'disk slow' },
  hung: { tone: 'bad', word: 'disk hung' },
} as const;

interface RowProps {
  readonly node: PlaygroundNode;
  readonly nodes: readonly PlaygroundNode[];
  readonly leads: number;
  readonly onAction: (action: NodeAction) => void;
}

/** All buttons stay in place in every state, so that the focus is not lost. */
function NodeRow({
  node: { id, state, resumesInMs, disk, diskHealsInMs },
  nodes,
  leads,
  onAction,
}: RowProps) {
  const { tone, word } = LOOKS[state === 'running' && disk !== 'healthy' ? disk : state];
  const button = (action: NodeAction, verb: string, icon: IconName) => (
    <Button
      icon={icon}
      label={`${verb} ${action.endsWith('Disk') ? 'of ' : ''}${id}`}
      isDisabled={action !== 'resume' && state !== 'running'}
      onClick={() => onAction(action)}
    >
      {verb}
    </Button>
  );
  const heal = button('healDisk', 'Heal disk', 'play');
  const healing = diskHealsInMs === null ? '' : `, heals in ${Math.ceil(diskHealsInMs / 1_000)} s`;
  return (
    <li>
      <div>
        <NodeName id={id} nodes={nodes} /> <Badge tone={tone}>{word}</Badge>
        <small>
          {resumesInMs === null && (state === 'down' || state === 'paused')
            ? 'until healed'
            : resumesInMs === null
              ? `leads ${formatCount(leads, 'partition')}${healing}`
              : `back in ${Math.ceil(resumesInMs / 1_000)} s`}
        </small>
      </div>
      <span class="faults">
        {state === 'paused' ? button('resume', 'Resume', 'play') : button('pause', 'Pause', 'pause')}
        {state === 'down' ? button('resume', 'Restart', 'play') : button('kill', 'Kill', 'bolt')}
        {disk === 'slow' ? heal : button('slowDisk', 'Slow disk', 'clock')}
        {disk === 'hung' ? heal : button('hangDisk', 'Hang disk', 'stop')}
      </span>
    </li>
  );
}

/** The card with the ring and the nodes. */
export function NodesCard({ nodes, isLoaded }: { nodes: readonly PlaygroundNode[]; isLoaded: boolean }) {
  const partitions = partitionsPoll.use(useStore(live).events.at(-1)).data?.partitions ?? [];
  const { run, error } = useAction();
  const leaders = workingLeaders(partitions, nodes);
  return (
    <Card title="Break a node" note="Each partition has the color of its leader" class="playground-nodes">
      <Ring partitions={partitions} nodes={nodes} isLoaded={isLoaded} />
      <ErrorNotice error={error} />
      <ul>
        {nodes.map((node) => (
          <NodeRow
            key={node.id}
            node={node}
            nodes={nodes}
            leads={leaders.filter((leader) => leader === node.id).length}
            onAction={(action) => run(() => actOnNode(action, node.id))}
          />
        ))}
      </ul>
    </Card>
  );
}
