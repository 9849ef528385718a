/** CPU profiles of a node and of the router, which must not disturb the other features. */
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { CommandResult } from '../../support/command.ts';
import type { Feature, RealWorld } from '../world.ts';

/** The errors for a node that is killed meanwhile. In the test cluster, its profile then still occupies the process. */
const INTERRUPTED = /UNAVAILABLE|SHUTTING_DOWN|OVERLOADED/;

export function profiles({ build, cluster, directory, history, until }: RealWorld): Feature {
  async function takeProfile(id: string): Promise<void> {
    const file = join(directory, `${id}.cpuprofile`);
    const args = ['slow', '--json', '--profile', id, '--seconds', '1', '--output', file];
    let result!: CommandResult;
    await until(async () => {
      result = await build.run(cluster.url, args);
      return result.status === 0 || !INTERRUPTED.test(result.stdout + result.stderr);
    });
    const { status, stdout, stderr } = result;
    if (status !== 0) throw new Error(`the profile of ${id} ended with status ${status}: ${stdout}${stderr}`);
    const { samples } = JSON.parse(await readFile(file, 'utf8')) as { samples: number[] };
    history.expect(samples.length > 0, 'error', `the profile of ${id} has no samples`);
  }

  return {
    async script(actor) {
      for (const id of [`n${actor.between(1, 3)}`, 'router']) await takeProfile(id);
    },
  };
}
