/**
 * The system under the model test: the SDK, the command and a cluster of one build, which need not be this
 * checkout.
 */
import { existsSync } from 'node:fs';
import { createRequire } from 'node:module';
import { join } from 'node:path';
import { type ProcessCluster, prepareProcesses } from '../../lab/chaos/cluster/process-cluster.ts';
import type * as Sdk from '../../src/client/index.ts';
import type * as Testing from '../../src/testing/index.ts';
import { type CommandResult, runProgram } from '../support/command.ts';
import { keyText } from '../support/encryption.ts';
import { TIMEOUT_MS } from './world.ts';

/** `testing` is the cluster of `ringkeep/testing`, and `processes` has a real process for each server. */
export const CLUSTER_KINDS = ['testing', 'processes'] as const;
export type ClusterKind = (typeof CLUSTER_KINDS)[number];

/** A built checkout or an installed package. */
export class Build {
  readonly sdk: typeof Sdk;
  readonly testing: typeof Testing;
  readonly program: string;

  constructor(directory: string) {
    const require = createRequire(join(directory, 'package.json'));
    this.sdk = require('ringkeep');
    this.testing = require('ringkeep/testing');
    this.program = join(directory, 'bin/ringkeep.js');
  }

  /** Runs `ringkeep ARGS` against a cluster. */
  run(url: string, args: readonly string[], input = ''): Promise<CommandResult> {
    const command = [this.program, ...args, '--url', url, '--timeout', `${TIMEOUT_MS}`];
    return runProgram(process.execPath, command, { input, timeoutMs: TIMEOUT_MS });
  }

  /** Runs `ringkeep ARGS` without a cluster, and resolves with its output. Rejects unless it exits with 0. */
  async runAlone(args: readonly string[]): Promise<string> {
    const { status, stdout, stderr } = await runProgram(process.execPath, [this.program, ...args], {
      timeoutMs: TIMEOUT_MS,
    });
    if (status !== 0) throw new Error(`ringkeep ${args.join(' ')}: status ${status}: ${stdout}${stderr}`);
    return stdout;
  }
}

/** A cluster of three nodes. */
export interface Cluster {
  readonly url: string;
  /** The same cluster, if it is of the kind `testing`. */
  readonly testing: Testing.TestCluster | null;
  /** Kills a node, waits for the new leaders, and restarts the node. */
  failOver(node: number): Promise<void>;
  close(): Promise<void>;
}

async function startTesting(build: Build, seed: number, partitions: number): Promise<Cluster> {
  const testing = await build.testing.startCluster({ nodes: 3, partitions, seed });
  return {
    url: testing.url,
    testing,
    async failOver(at) {
      await testing.nodes[at]!.kill();
      await testing.settle();
      await testing.nodes[at]!.restart();
    },
    close: () => testing.close(),
  };
}

/** Encrypts the router and all nodes but the last. Each restart rotates the master key of its process. */
function encrypt(cluster: ProcessCluster): void {
  cluster.processes
    .at(-1)!
    .wrapLaunch((launch) => ({ ...launch, env: { ...launch.env, RINGKEEP_ALLOW_UNENCRYPTED: '1' } }));
  for (const process of cluster.processes.slice(0, -1)) {
    let starts = 0;
    process.wrapLaunch((launch) => {
      starts += 1;
      const keys = [starts, starts - 1].map((start) => keyText(`${process.name} ${start}`));
      return { ...launch, env: { ...launch.env, RINGKEEP_MASTER_KEY: keys.join() } };
    });
  }
}

async function startProcesses(build: Build, seed: number, partitions: number): Promise<Cluster> {
  const nodeFlags = ['--checkpoint-bytes', '262144', '--wal-segment-bytes', '1048576'];
  const cluster = await prepareProcesses({ nodes: 3, partitions, nodeFlags });
  for (const process of cluster.processes)
    process.wrapLaunch((launch) => ({ ...launch, args: [build.program, ...launch.args.slice(1)] }));
  const isEncrypted = seed % 4 >= 2;
  if (isEncrypted) encrypt(cluster);
  try {
    await cluster.start();
    if (isEncrypted && !existsSync(join(cluster.node('n1').data, 'KEYS')))
      throw new Error('the build has ignored its master key');
    await cluster.whenHealthy(TIMEOUT_MS);
  } catch (error) {
    await cluster.stop();
    throw error;
  }
  return {
    url: cluster.url,
    testing: null,
    async failOver(at) {
      const node = cluster.nodes[at]!;
      await node.kill();
      await cluster.waitForFailover(node, TIMEOUT_MS);
      await node.start();
    },
    close: () => cluster.stop(),
  };
}

/** Starts a cluster of a build. */
export function startCluster(
  build: Build,
  kind: ClusterKind,
  seed: number,
  partitions: number,
): Promise<Cluster> {
  return kind === 'testing' ? startTesting(build, seed, partitions) : startProcesses(build, seed, partitions);
}
