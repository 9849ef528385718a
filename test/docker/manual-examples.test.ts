/** Runs the examples of docs/operate/containers.md with Docker and Docker Compose, on free ports. */
import { join } from 'node:path';
import { getContainerRuntimeClient } from 'testcontainers';
import { expect, it, onTestFinished } from 'vitest';
import { readCompose } from '../support/compose.ts';
import { ensureEtcd, provideBase } from '../support/docker-image.ts';
import { commandsOf, followPage, ManualReader } from '../support/manual-examples.ts';
import { freePort } from '../support/processes.ts';
import { requirePackages } from '../support/programs.ts';
import { ROOT } from '../support/user-project.ts';
import './use-engine.ts';
import { soon } from '../support/wait.ts';

it('runs the examples of docs/operate/containers.md', { timeout: 1_200_000 }, async () => {
  requirePackages('docker-compose');
  const { dockerode } = (await getContainerRuntimeClient()).container;
  await provideBase(dockerode);
  onTestFinished(
    await ensureEtcd(
      dockerode,
      readCompose(join(ROOT, 'deploy/compose/compose.yaml'), {}).get('etcd1')!.image,
    ),
  );
  const [first, second] = [await freePort(), await freePort()];
  const reader = new ManualReader({
    // Compose is installed as a program of its own, and the engine of the tests has no default network for builds.
    'docker compose': 'docker-compose',
    'docker build': `cd '${ROOT}' && docker build --network host`,
    'deploy/': join(ROOT, 'deploy/'),
    ':7400': `:${first}`,
    ':7410': `:${second}`,
  });
  Object.assign(reader.env, {
    DOCKER_HOST: process.env.DOCKER_HOST,
    COMPOSE_PROJECT_NAME: `ringkeep-manual-${process.pid}`,
    RINGKEEP_PORT: `${first}`,
    RINGKEEP_R1_PORT: `${first}`,
    RINGKEEP_R2_PORT: `${second}`,
  });
  for (const name of ['N1', 'N2', 'N3', 'HTTP']) reader.env[`RINGKEEP_${name}_PORT`] = `${await freePort()}`;
  let down = 'true';
  onTestFinished(async () => void (await reader.shell(down)));
  /** Removes the previous cluster, and runs a block that starts another. */
  const up = async (code: string): Promise<string> => {
    await reader.shell(down);
    down = commandsOf(code)[0]!.replace(/ up .*/, ' down --volumes --timeout 0');
    return reader.shell(code);
  };
  await followPage('docs/operate/containers.md', [
    { begins: 'docker build', run: (code) => reader.shell(code) },
    { begins: 'docker compose -f deploy/compose-secure/compose.yaml up', run: up },
    {
      begins: 'docker compose -f deploy/compose-secure/compose.yaml cp',
      async run(code) {
        expect(await reader.shell(code)).toMatch(/n3.*rk_/s);
        await reader.ok('context remove compose');
      },
    },
    {
      begins: 'docker compose -f deploy/compose.yaml up',
      run: async (code) => expect(await up(code)).toContain('n3'),
    },
    {
      begins: 'docker compose -f deploy/compose/compose.yaml up',
      async run(code) {
        expect(await up(code)).toContain('n3');
        await soon(() => reader.ok(`put without zone-a --url ringkeep://127.0.0.1:${second}`));
      },
    },
  ]);
});
