/**
 * Faults in which a client floods a server, never reads responses, or keeps connections half open. Each such
 * client is a separate process (abusive-client.ts).
 */
import { type ChildProcess, spawn } from 'node:child_process';
import { writeFile } from 'node:fs/promises';
import { getPriority, setPriority } from 'node:os';
import { fileURLToPath } from 'node:url';
import { RingkeepError } from '#src/common/errors.ts';
import type { ChaosCluster } from '../cluster/index.ts';
import { type AbuseReport, ACCESS_VARIABLE } from './abusive-client.ts';
import { type AbuseStats, type ActiveFault, ALWAYS_SUPPORTED, type FaultDriver, pick } from './fault.ts';

const PROGRAM = fileURLToPath(new URL('./abusive-client.js', import.meta.url));
/**
 * The timeouts for the output of the abusive client, in ms. They are long, because that client lowers its
 * scheduling priority, and on a loaded machine one turn of its event loop can take seconds.
 */
const EFFECT_TIMEOUT_MS = 20_000;
const REPORT_TIMEOUT_MS = 20_000;

/** Resolves with the child's first JSON line for `event`. Rejects if the child exits first, or on timeout. */
function waitForEvent<T>(child: ChildProcess, event: string, timeoutMs?: number): Promise<T> {
  return new Promise((resolve, reject) => {
    const fail = (): void =>
      reject(new RingkeepError('NOT_READY', `the client did not report the event ${event}`));
    const timer = timeoutMs === undefined ? undefined : setTimeout(fail, timeoutMs).unref();
    let text = '';
    child.once('close', fail);
    child.stdout!.on('data', (chunk: Buffer) => {
      text += chunk.toString('utf8');
      const line = text.split('\n').find((one) => one.includes(`"event":"${event}"`) && one.endsWith('}'));
      if (line === undefined) return;
      clearTimeout(timer);
      resolve(JSON.parse(line) as T);
    });
  });
}

/**
 * Returns a function that stops the abusive client's process and resolves with its request statistics. The
 * process may have printed them earlier, if the server closed its stream.
 */
function createStopper(child: ChildProcess): () => Promise<AbuseStats | null> {
  const closed = new Promise((resolve) => child.once('close', resolve));
  const report = waitForEvent<AbuseReport>(child, 'report').catch(() => null);
  return async () => {
    const killTimer = setTimeout(() => child.kill('SIGKILL'), REPORT_TIMEOUT_MS);
    child.stdin!.end();
    if (child.exitCode === null) writeFile(`/proc/${child.pid}/autogroup`, '0').catch(() => {});
    try {
      if (child.exitCode === null) setPriority(child.pid!, getPriority());
    } catch {
      // Only root may raise the priority of a process. Without root, the abusive client just takes longer to
      // exit.
    }
    const stats = await report;
    clearTimeout(killTimer);
    child.kill('SIGKILL');
    await closed;
    return stats;
  };
}

/** The server that an abusive client connects to, and the credentials that it uses. */
export interface AbuseTarget {
  readonly server: { readonly name: string; readonly address: string };
  readonly partitions: number;
  /** The number of partitions with which the cluster was created, if that differs. */
  readonly basePartitions?: number;
  readonly keyspace: string;
  readonly access: ChaosCluster['access'];
}

/**
 * Starts an abusive client. `mode` is the fault kind. The client runs until `undo` is called or the test
 * runner exits.
 */
export function startAbusiveClient(
  mode: string,
  { server, partitions, basePartitions = partitions, keyspace, access }: AbuseTarget,
): ActiveFault {
  const child = spawn(
    process.execPath,
    [PROGRAM, mode, server.address, `${partitions}`, keyspace, `${basePartitions}`],
    {
      stdio: ['pipe', 'pipe', 'ignore'],
      // Ctrl-C must not end the client before it has reported.
      detached: true,
      env: { ...process.env, [ACCESS_VARIABLE]: JSON.stringify(access) },
    },
  );
  child.stdin!.on('error', () => {});
  const confirmed = waitForEvent<{ text: string }>(child, 'effect', EFFECT_TIMEOUT_MS).then(
    ({ text }) => text,
  );
  confirmed.catch(() => {});
  const stop = createStopper(child);
  let stopped: Promise<AbuseStats | null> | null = null;
  const abuse = (): Promise<AbuseStats | null> => {
    stopped ??= stop();
    return stopped;
  };
  const undo = async (): Promise<void> => {
    await abuse();
  };
  return { target: server.name, cutOff: [], confirmed, undo, abuse };
}

function clientFault(mode: string, text: string): FaultDriver<ChaosCluster> {
  return {
    kind: mode,
    family: 'clients',
    text,
    unsupportedReason: ALWAYS_SUPPORTED,
    inject: async ({ cluster, random, map, keyspace }) => {
      // A flood targets the router, because the router can reach the leader of any partition.
      const server = mode === 'flood' ? cluster.router : pick(random, cluster.processes);
      return startAbusiveClient(mode, { server, ...map, keyspace, access: cluster.access });
    },
  };
}

/** All faults that are caused by abusive clients. */
export const CLIENT_FAULTS: readonly FaultDriver<ChaosCluster>[] = [
  clientFault('flood', 'a client floods one process with writes, ignoring flow control and rejections'),
  clientFault('slow-reader', 'a client requests large values from one process and never reads a response'),
  clientFault(
    'half-open-clients',
    'two hundred connections to one process send an incomplete message and then stall',
  ),
];
