/**
 * Splits of the network, made by the proxies of its links. Nothing that was sent is lost by TCP while a connection lives; the ends
 * that notice (keepalive, heartbeats) break theirs. Which processes do not hear each other is chosen in split-shapes.ts.
 */
import { setTimeout as delay } from 'node:timers/promises';
import { RingkeepError } from '#src/common/errors.ts';
import { eventually, type Flow, sumDeliveredBytes } from '../cluster/index.ts';
import {
  type ActiveFault,
  ALWAYS_SUPPORTED,
  type FaultContext,
  type FaultDriver,
  linksOf,
  pickNode,
} from './fault.ts';
import { SPLIT_SHAPES, type SplitShape } from './split-shapes.ts';

const CONFIRM_MS = 5_000;
const QUIET_MS = 150;

/** Resolves when something waits in the flows and nothing of it arrives. */
export async function confirmCut(flows: readonly Flow[]): Promise<string> {
  const queuedBytes = (): number => flows.reduce((sum, flow) => sum + flow.queuedBytes, 0);
  const before = sumDeliveredBytes(flows);
  await eventually(
    'bytes that wait at the cut',
    (missing) => (queuedBytes() > 0 ? true : missing('none')),
    CONFIRM_MS,
  );
  await delay(QUIET_MS);
  const crossed = sumDeliveredBytes(flows) - before;
  if (crossed > 0) throw new RingkeepError('NOT_READY', `${crossed} bytes have crossed the cut`);
  return `${queuedBytes()} bytes wait, none has crossed`;
}

function toActiveFault(target: string, cutOff: readonly string[], flows: readonly Flow[]): ActiveFault {
  const confirmed = confirmCut(flows);
  confirmed.catch(() => {});
  const undo = async (): Promise<void> => {
    for (const flow of flows) flow.set({ cut: false });
  };
  return { target, cutOff, confirmed, undo };
}

/** A shape of split, made by the proxies. */
function toProxyFault({ choose, ...shape }: SplitShape): FaultDriver {
  const inject = async (context: FaultContext): Promise<ActiveFault> => {
    const { target, cutOff, directions } = await choose(context);
    const links = linksOf(context.cluster);
    const flows = directions.map(({ from, to }) => links.flow(from, to));
    return toActiveFault(target, cutOff, links.setShape(flows, { cut: true }));
  };
  return { ...shape, family: 'links', group: 'split', inject };
}

const flap: FaultDriver = {
  kind: 'split-flap',
  family: 'links',
  group: 'split',
  text: 'one node is disconnected and reconnected, several times a second',
  missing: ALWAYS_SUPPORTED,
  inject: async (context) => {
    const { cluster, random } = context;
    const links = linksOf(cluster);
    const { name } = await pickNode(context);
    const flows = links.flowsAround(name);
    let ended = false;
    /** Cuts at which something waited, and those that were healed again. */
    let cuts = 0;
    let heals = 0;
    const task = (async () => {
      while (!ended) {
        links.setShape(flows, { cut: true });
        await delay(100 + random.next() * 500);
        const hasQueued = flows.some((flow) => flow.queuedBytes > 0);
        links.setShape(flows, { cut: false });
        if (hasQueued) cuts += 1;
        const before = sumDeliveredBytes(flows);
        await delay(100 + random.next() * 500);
        if (sumDeliveredBytes(flows) > before) heals += 1;
      }
    })();
    const confirmed = eventually('cuts and heals', (missing) =>
      cuts >= 2 && heals >= 2
        ? `${cuts} cuts with bytes that waited, ${heals} times bytes went through again`
        : missing(`${cuts} cuts that held something, ${heals} heals that let something through`),
    );
    confirmed.catch(() => {});
    const undo = async (): Promise<void> => {
      ended = true;
      await task;
    };
    return { target: name, cutOff: [], confirmed, undo };
  },
};

/** Every shape of split. */
export const SPLIT_FAULTS: readonly FaultDriver[] = [...SPLIT_SHAPES.map(toProxyFault), flap];
