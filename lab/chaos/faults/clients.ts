/** Faults of clients: they flood, read nothing, or keep connections half open. Each is a process of its own (abusive-client.ts). */
import { type ChildProcess, spawn } from 'node:child_process';
import { getPriority, setPriority } from 'node:os';
import { fileURLToPath } from 'node:url';
import { RingkeepError } from '#src/common/errors.ts';
import type { ChaosCluster } from '../cluster/index.ts';
import { type AbuseReport, ACCESS_VARIABLE } from './abusive-client.ts';
import { type AbuseStats, type ActiveFault, ALWAYS_SUPPORTED, type FaultDriver, pick } from './fault.ts';

const PROGRAM = fileURLToPath(new URL('./abusive-client.js', import.meta.url));
/** The client has the lowest priority: on a busy machine, one turn of its loop takes seconds. */
const EFFECT_TIMEOUT_MS = 20_000;
const REPORT_TIMEOUT_MS = 20_000;

/** Resolves with the first line of this event; rejects when the client ends without one, or there is none in time. */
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

/** Returns what ends the client, and resolves with its report: that may also have come earlier, when the server sent it away. */
function createStopper(child: ChildProcess): () => Promise<AbuseStats | null> {
  const closed = new Promise((resolve) => child.once('close', resolve));
  const report = waitForEvent<AbuseReport>(child, 'report').catch(() => null);
  return async () => {
    const killTimer = setTimeout(() => child.kill('SIGKILL'), REPORT_TIMEOUT_MS);
    child.stdin!.end();
    try {
      if (child.exitCode === null) setPriority(child.pid!, getPriority());
    } catch {
      // Only root may hurry it.
    }
    const stats = await report;
    clearTimeout(killTimer);
    child.kill('SIGKILL');
    await closed;
    return stats;
  };
}

/** Where an abusive client goes, and how it signs in. */
export interface AbuseTarget {
  readonly server: { readonly name: string; readonly address: string };
  readonly partitions: number;
  readonly keyspace: string;
  readonly access: ChaosCluster['access'];
}

/** Starts an abusive client. `mode` is the kind of its fault. It runs until `undo`, or until this process ends. */
export function startAbusiveClient(
  mode: string,
  { server, partitions, keyspace, access }: AbuseTarget,
): ActiveFault {
  const child = spawn(process.execPath, [PROGRAM, mode, server.address, `${partitions}`, keyspace], {
    stdio: ['pipe', 'pipe', 'ignore'],
    env: { ...process.env, [ACCESS_VARIABLE]: JSON.stringify(access) },
  });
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
    missing: ALWAYS_SUPPORTED,
    inject: async ({ cluster, random, partitions, keyspace }) => {
      // Floods go where every leader is reached from.
      const server = mode === 'flood' ? cluster.router : pick(random, cluster.processes);
      return startAbusiveClient(mode, { server, partitions, keyspace, access: cluster.access });
    },
  };
}

/** Every fault of clients. */
export const CLIENT_FAULTS: readonly FaultDriver<ChaosCluster>[] = [
  clientFault('flood', 'a client sends writes to one process and ignores credit and refusals'),
  clientFault('slow-reader', 'a client asks one process for long values and never reads a response'),
  clientFault(
    'half-open-clients',
    'two hundred connections to one process send an incomplete message and then stall',
  ),
];
