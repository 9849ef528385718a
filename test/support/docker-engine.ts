/**
 * Provides the Docker engine of the container tests. It uses a running one (DOCKER_HOST, or the usual
 * socket), or else starts one with scripts/docker-engine.mjs, which needs root and Debian's `docker.io`.
 * Without an engine the tests fail and say why.
 * INVARIANT: an engine that was started here ends with this process, whatever happens to it.
 */
import { type ChildProcess, spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { existsSync } from 'node:fs';
import { request } from 'node:http';
import { createInterface } from 'node:readline';
import { fileURLToPath } from 'node:url';
import type { TestProject } from 'vitest/node';

/** The engine that the tests use. */
export interface EngineInfo {
  /** As in DOCKER_HOST. */
  readonly host: string;
}

declare module 'vitest' {
  interface ProvidedContext {
    readonly engine: EngineInfo;
  }
}

const SOCKET = '/var/run/docker.sock';
const SCRIPT = fileURLToPath(new URL('../../scripts/docker-engine.mjs', import.meta.url));
const PING_MS = 3_000;
const STOP_MS = 30_000;

/**
 * Returns whether an engine answers at an address like those of DOCKER_HOST. Remote ones are assumed to
 * answer.
 */
function isReachable(host: string): Promise<boolean> {
  if (!host.startsWith('unix://')) return Promise.resolve(true);
  return new Promise((resolve) => {
    const ping = request({ socketPath: host.slice('unix://'.length), path: '/_ping', timeout: PING_MS });
    ping.on('response', (response) => resolve(response.resume().statusCode === 200));
    ping.on('timeout', () => ping.destroy());
    ping.on('error', () => resolve(false));
    ping.on('close', () => resolve(false));
    ping.end();
  });
}

/** Why no engine can be started here; empty if one can. */
function startProblem(): string {
  if (process.getuid?.() !== 0) return 'only root can start one';
  const installed = spawnSync('dockerd', ['--version'], { stdio: 'ignore' }).status === 0;
  return installed ? '' : 'dockerd was not found. Install with: sudo apt-get install docker.io';
}

async function startOwn(): Promise<{ readonly script: ChildProcess; readonly found: EngineInfo }> {
  const script = spawn(process.execPath, [SCRIPT], { stdio: ['pipe', 'pipe', 'pipe'] });
  let stderr = '';
  script.stderr.on('data', (part: Buffer) => {
    stderr += part.toString();
  });
  const ended = once(script, 'exit').then(() => null);
  const line = await Promise.race([once(createInterface({ input: script.stdout }), 'line'), ended]);
  if (line === null) throw new Error(`the Docker engine did not start: ${stderr.trim()}`);
  const { host } = JSON.parse(line[0] as string) as { host: string };
  return { script, found: { host } };
}

async function stopOwn(script: ChildProcess): Promise<void> {
  if (script.exitCode !== null) return;
  const ended = once(script, 'exit');
  const killTimer = setTimeout(() => script.kill('SIGKILL'), STOP_MS);
  script.stdin?.end();
  await ended;
  clearTimeout(killTimer);
}

/** The global set-up of the vitest project `docker`. */
export default async function setup(project: TestProject): Promise<() => Promise<void>> {
  const { DOCKER_HOST } = process.env;
  const host = DOCKER_HOST ?? `unix://${SOCKET}`;
  const nothing = async (): Promise<void> => {};
  if ((DOCKER_HOST !== undefined || existsSync(SOCKET)) && (await isReachable(host))) {
    project.provide('engine', { host });
    return nothing;
  }
  const problem = startProblem();
  if (problem !== '') throw new Error(`no Docker engine answers at ${host}, and ${problem}`);
  const { script, found } = await startOwn();
  project.provide('engine', found);
  return () => stopOwn(script);
}
