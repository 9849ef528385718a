/** Runs a command of links as an operator does: in a new process, and again until it succeeds. */
import { setTimeout as delay } from 'node:timers/promises';
import { RingkeepError } from '../../../src/common/errors.ts';
import type { World } from '../world.ts';
import { LinkProcess } from './link-process.ts';
import { delayTopology, failNow, isCausedByFault, type Site, waitFor } from './sites.ts';

const RETRY_MS = 300;
const STALL_MS = 250;
/** So many runs of a command meet faults that are aimed at them. */
const DISTURBED_RUNS = 2;
/** These refusals end when a service has completed a copy. */
const COPYING = /is still copying|is not following|has a complete copy/;

/** Makes a process distant from a site, or stall after a fence. Its changes of roles may reach a node late, or be its last acts. */
export function aimFaults(world: World, process: LinkProcess, sites: readonly Site[]): void {
  if (world.chance(0.4)) process.slowDown(world.pick(sites), world.between(0, 60));
  for (const [at, member] of process.members.entries()) {
    const changeRole = member.changeRole.bind(member);
    const fencedEnds = member.fencedEnds.bind(member);
    member.fencedEnds = async (signal) => delay(world.pick([1, STALL_MS]), await fencedEnds(signal));
    member.changeRole = (change) => {
      if (world.chance(change.kind === 'switching' ? 0.7 : 0.15)) delayTopology(sites[at]!);
      if (world.chance(0.2)) setTimeout(() => process.kill(), 300 * world.random.next() ** 3);
      return changeRole(change);
    };
  }
}

/** Resolves with the result of the first run that succeeds. An error that no fault explains fails the simulation. */
export async function operate<T>(
  world: World,
  command: string,
  sites: readonly Site[],
  run: (process: LinkProcess) => Promise<T>,
): Promise<T> {
  const results: T[] = [];
  let runs = 0;
  await waitFor(world, `${command} succeeds`, async () => {
    const process = new LinkProcess(world, command, sites);
    world.trace(`${process.host}: starts`);
    if (++runs <= DISTURBED_RUNS) aimFaults(world, process, sites);
    try {
      results.push(await run(process));
    } catch (error) {
      if (!(error instanceof RingkeepError)) throw error;
      const isExplained = process.signal.aborted || isCausedByFault(error) || COPYING.test(error.message);
      if (!isExplained) failNow(world, `${command} has failed: ${error.message}`);
      world.trace(`${process.host}: ${error.message}`);
      world.count('link command repeated');
    } finally {
      process.kill();
    }
    return results.length > 0 || delay(RETRY_MS, false);
  });
  world.count(`link command ${command}`);
  return results[0]!;
}
