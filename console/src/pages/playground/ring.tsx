/** Draws the partitions as a ring around the nodes, with a line from each partition to the node that leads it. */
import type { Partition, PlaygroundNode } from '../../api/types.ts';
import { formatCount } from '../../text/format.ts';
import { nodeColor } from '../../ui/figures.tsx';

/** Beyond this, the partitions of each leader are drawn as one arc. */
const ARCS_MAX = 48;
const NUMBERED_ARCS_MAX = 24;
const RING_RADIUS = 138;
const RING_WIDTH = 20;

/** A part of the ring. Angles are fractions of a turn from the top. `leader` is null if no running node leads it. */
interface Arc {
  readonly start: number;
  readonly end: number;
  readonly leader: string | null;
  readonly label: string;
}

/** Returns the point at a fraction of a turn from the top of a circle. */
export function pointAt(turn: number, radius: number): [number, number] {
  const angle = 2 * Math.PI * turn;
  return [Math.round(10 * radius * Math.sin(angle)) / 10, Math.round(-10 * radius * Math.cos(angle)) / 10];
}

function arcsOf(leaders: readonly (string | null)[], nodes: readonly PlaygroundNode[]): Arc[] {
  const total = leaders.length;
  if (total <= ARCS_MAX)
    return leaders.map((leader, index) => ({
      start: index / total,
      end: (index + 1) / total,
      leader,
      label: total <= NUMBERED_ARCS_MAX ? `${index}` : '',
    }));
  let end = 0;
  return [...nodes.map(({ id }) => id), null].flatMap((leader) => {
    const start = end;
    end += leaders.filter((one) => one === leader).length / total;
    return end > start ? [{ start, end, leader, label: '' }] : [];
  });
}

function arcPath({ start, end }: Arc): string {
  const gap = Math.min(0.003, (end - start) / 4);
  const isLarge = end - start > 0.5 ? 1 : 0;
  return `M${pointAt(start + gap, RING_RADIUS)}A${RING_RADIUS} ${RING_RADIUS} 0 ${isLarge} 1 ${pointAt(end - gap, RING_RADIUS)}`;
}

interface Props {
  readonly partitions: readonly Partition[];
  readonly nodes: readonly PlaygroundNode[];
  /** Whether the lines show requests flowing. */
  readonly isLoaded: boolean;
}

/** Returns each partition's leader, or null if the partition takes no writes or its leader's process is not running. */
export function workingLeaders(
  partitions: readonly Partition[],
  nodes: readonly PlaygroundNode[],
): (string | null)[] {
  const running = new Set(nodes.filter(({ state }) => state === 'running').map(({ id }) => id));
  return partitions.map(({ leader, problem }) =>
    leader !== null && problem === '' && running.has(leader) ? leader : null,
  );
}

/** The picture of the cluster. The list of nodes beside it has the same facts as text. */
export function Ring({ partitions, nodes, isLoaded }: Props) {
  const leaders = workingLeaders(partitions, nodes);
  const arcs = arcsOf(leaders, nodes);
  const orbit = nodes.length === 1 ? 0 : nodes.length <= 4 ? 58 : 78;
  const size = Math.min(25, 200 / nodes.length);
  const places = new Map(nodes.map(({ id }, index) => [id, pointAt(index / nodes.length, orbit)]));
  const colorOf = (leader: string | null) => (leader === null ? 'failing' : nodeColor(leader, nodes));
  const waiting = leaders.filter((leader) => leader === null).length;
  return (
    <svg
      class={`ring${isLoaded ? ' loaded' : ''}`}
      viewBox="-152 -152 304 304"
      role="img"
      aria-label={`${formatCount(leaders.length, 'partition')}, of which ${waiting} wait for a leader`}
    >
      {arcs.map((arc) => {
        const middle = (arc.start + arc.end) / 2;
        const [x, y] = pointAt(middle, RING_RADIUS);
        const link =
          arc.leader &&
          `M${pointAt(middle, RING_RADIUS - RING_WIDTH / 2)}Q${pointAt(middle, 84)} ${places.get(arc.leader)}`;
        return (
          <g key={arc.start} class={colorOf(arc.leader)}>
            {link && <path class="link" d={link} />}
            <path class="arc" d={arcPath(arc)} stroke-width={RING_WIDTH} />
            <text class="number" x={x} y={y}>
              {arc.label}
            </text>
          </g>
        );
      })}
      {nodes.map(({ id, state }) => (
        <g key={id} class={`node ${state} ${colorOf(id)}`} transform={`translate(${places.get(id)})`}>
          <circle r={size} />
          <text font-size={size * 0.6}>{id}</text>
        </g>
      ))}
    </svg>
  );
}
