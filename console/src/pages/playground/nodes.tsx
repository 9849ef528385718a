/** Shows the nodes of the playground, with the buttons that kill, pause and resume them. */

import type { PlaygroundNode } from '../../api/types.ts';
import { live } from '../../state/live.ts';
import { useAction } from '../../state/loading.ts';
import { partitionsPoll } from '../../state/polls.ts';
import { useStore } from '../../state/store.ts';
import { formatCount } from '../../text/format.ts';
import { Button } from '../../ui/controls.tsx';
import { NodeName } from '../../ui/figures.tsx';
import { Badge, Card, ErrorNotice } from '../../ui/panels.tsx';
import { actOnNode, type NodeAction } from './actions.ts';
import { Ring, workingLeaders } from './ring.tsx';

const LOOKS = {
  running: { tone: 'good', word: 'running' },
  paused: { tone: 'warning', word: 'paused' },
  down: { tone: 'bad', word: 'killed' },
  starting: { tone: 'neutral', word: 'starting' },
} as const;

interface RowProps {
  readonly node: PlaygroundNode;
  readonly nodes: readonly PlaygroundNode[];
  readonly leads: number;
  readonly onAction: (action: NodeAction) => void;
}

/** Both buttons stay in place in every state, so that the focus is not lost. */
function NodeRow({ node: { id, state, resumesInMs }, nodes, leads, onAction }: RowProps) {
  const { tone, word } = LOOKS[state];
  const button = (action: NodeAction, verb: string, icon: 'bolt' | 'pause' | 'play') => (
    <Button
      icon={icon}
      label={`${verb} ${id}`}
      isDisabled={action !== 'resume' && state !== 'running'}
      onClick={() => onAction(action)}
    >
      {verb}
    </Button>
  );
  return (
    <li>
      <div>
        <NodeName id={id} nodes={nodes} /> <Badge tone={tone}>{word}</Badge>
        <small>
          {resumesInMs === null
            ? `leads ${formatCount(leads, 'partition')}`
            : `back in ${Math.ceil(resumesInMs / 1_000)} s`}
        </small>
      </div>
      {state === 'paused' ? button('resume', 'Resume', 'play') : button('pause', 'Pause', 'pause')}
      {state === 'down' ? button('resume', 'Restart', 'play') : button('kill', 'Kill', 'bolt')}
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
