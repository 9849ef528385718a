/**
 * The etcd of a chaos run: real members, from the `etcd` on the PATH and with its default timing, and what they say of themselves.
 * They are asked over their HTTP gateway and past every proxy, so that evidence owes nothing to the router's own client.
 * INVARIANT: a member keeps its name, ports and directory through all of its lives.
 */
import { type ChildProcess, execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { closeSync, openSync } from 'node:fs';
import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { certificateFiles } from '#src/common/disk/certificate-files.ts';
import { RingkeepError } from '#src/common/errors.ts';
import type { PartitionRecord } from '#src/common/topology.ts';
import type { CertificateAuthority } from './certificate-authority.ts';
import { sendHttpRequest } from './http.ts';
import { eventually, STEP_TIMEOUT_MS } from './process.ts';

const REQUEST_TIMEOUT_MS = 1_000;
/** A leader that hands over waits for its successor. */
const HANDOVER_TIMEOUT_MS = 5_000;
const RECORDS_PREFIX = '/ringkeep/store/entry/partition';

/** Where a member is, each as HOST:PORT. */
export interface MemberAddresses {
  readonly name: string;
  /** For its clients. */
  readonly address: string;
  /** Where it listens for the others, and where they are told to dial. */
  readonly peerAddress: string;
  readonly advertisedPeerAddress: string;
}

/** Rejects with RingkeepError INVALID_ARGUMENT, which says what to do, unless etcd can be run here. */
export async function requireEtcd(): Promise<void> {
  if (process.platform !== 'linux') throw new RingkeepError('INVALID_ARGUMENT', '--etcd needs Linux');
  await promisify(execFile)('etcd', ['--version'], { env: environmentWithoutEtcd() }).catch(
    (cause: unknown) => {
      const text = '--etcd needs the program etcd on the PATH; Debian has it in the package etcd-server';
      throw new RingkeepError('INVALID_ARGUMENT', text, 'not_applied', { cause });
    },
  );
}

/** Without the settings of somebody's own etcd. */
function environmentWithoutEtcd(): NodeJS.ProcessEnv {
  return Object.fromEntries(Object.entries(process.env).filter(([name]) => !name.startsWith('ETCD_')));
}

/** Returns the flags with which a member shows its certificate, and demands one, of clients and of the others. */
function tlsFlags({ directory }: CertificateAuthority, name: string): string[] {
  const { ca, cert, key } = certificateFiles(directory, 'etcd', name);
  return ['--', '--peer-'].flatMap((side) => [
    ...[`${side}cert-file`, cert, `${side}key-file`, key],
    ...[`${side}trusted-ca-file`, ca, `${side}client-cert-auth`],
  ]);
}

/** One process of etcd. */
export class EtcdMember {
  readonly name: string;
  readonly address: string;
  readonly data: string;
  /** The flags that say who it is: for its start, and for a restore of its directory. */
  readonly identityFlags: readonly string[];
  /** Told about the pid of every life. */
  onStart: (pid: number) => void = () => {};
  /** Told how it has ended, if it was not asked to. */
  onUnexpectedExit: (reason: string) => void = () => {};
  readonly #peerAddress: string;
  readonly #ca: CertificateAuthority | null;
  #child: ChildProcess | null = null;

  constructor(
    addresses: MemberAddresses,
    all: readonly MemberAddresses[],
    directory: string,
    ca: CertificateAuthority | null,
  ) {
    this.#ca = ca;
    this.name = addresses.name;
    this.address = addresses.address;
    this.data = join(directory, addresses.name);
    this.#peerAddress = addresses.peerAddress;
    this.identityFlags = [
      ...['--name', this.name, '--data-dir', this.data],
      ...['--initial-advertise-peer-urls', this.#urlOf(addresses.advertisedPeerAddress)],
      ...[
        '--initial-cluster',
        all
          .map(({ name, advertisedPeerAddress }) => `${name}=${this.#urlOf(advertisedPeerAddress)}`)
          .join(','),
      ],
    ];
  }

  #urlOf(address: string): string {
    return `http${this.#ca === null ? '' : 's'}://${address}`;
  }

  /** The flags with which `etcdctl` reaches it. */
  get endpointFlags(): string[] {
    const files = this.#ca?.files;
    const tls = files ? ['--cacert', files.ca, '--cert', files.cert, '--key', files.key] : [];
    return ['--endpoints', this.#urlOf(this.address), ...tls];
  }

  /** 0 while it does not run. */
  get pid(): number {
    return this.#child?.pid ?? 0;
  }

  /** Starts it unless it runs. It answers once it has a quorum. */
  start(): void {
    if (this.#child !== null) return;
    const url = this.#urlOf(this.address);
    const args = [
      ...[...this.identityFlags, '--listen-peer-urls', this.#urlOf(this.#peerAddress)],
      ...['--listen-client-urls', url, '--advertise-client-urls', url, '--logger', 'zap'],
      ...(this.#ca === null ? [] : tlsFlags(this.#ca, this.name)),
    ];
    const log = openSync(`${this.data}.log`, 'a');
    // Not in the group that a Ctrl-C is sent to.
    const child = spawn('etcd', args, {
      stdio: ['ignore', log, log],
      env: environmentWithoutEtcd(),
      detached: true,
    });
    closeSync(log);
    this.#child = child;
    const handleExit = (reason: string): void => {
      if (this.#child !== child) return;
      this.#child = null;
      this.onUnexpectedExit(reason);
    };
    child.on('error', ({ message }) => handleExit(`with ${message}`));
    child.on('exit', (code, signal) => handleExit(code === null ? `by ${signal}` : `with status ${code}`));
    if (child.pid !== undefined) this.onStart(child.pid);
  }

  /** SIGKILL; resolves once it is gone. */
  async kill(): Promise<void> {
    const child = this.#child;
    this.#child = null;
    if (child?.kill('SIGKILL')) await once(child, 'exit');
  }

  /** Takes away its data directory. It must not run. */
  wipe(): Promise<void> {
    return rm(this.data, { recursive: true, force: true });
  }

  /** Resolves with its id, and with that of the leader that it knows, if any; null: it does not answer. */
  async status(): Promise<{ id: string; leader: string | null } | null> {
    type Status = { header: { member_id: string }; leader?: string };
    const response = await this.#post<Status>('maintenance/status', {});
    return response && { id: response.header.member_id, leader: response.leader ?? null };
  }

  /** Resolves with the records of partitions, by a linearizable read; null: it cannot do one. */
  async records(timeoutMs = REQUEST_TIMEOUT_MS): Promise<PartitionRecord[] | null> {
    const [key, end] = [`${RECORDS_PREFIX}/`, `${RECORDS_PREFIX}0`].map((text) => btoa(text));
    const response = await this.#post<{ kvs?: { value: string }[] }>(
      'kv/range',
      { key, range_end: end },
      timeoutMs,
    );
    if (response === null) return null;
    return (response.kvs ?? []).map(({ value }) => JSON.parse(atob(value)).value as PartitionRecord);
  }

  /** Asks it, the leader, to let another member lead. */
  async transferLeadership(targetID: string): Promise<void> {
    await this.#post('maintenance/transfer-leadership', { targetID }, HANDOVER_TIMEOUT_MS);
  }

  async #post<T>(method: string, request: object, timeoutMs = REQUEST_TIMEOUT_MS): Promise<T | null> {
    try {
      const options = { agent: this.#ca?.agent ?? null, timeoutMs, body: JSON.stringify(request) };
      const { ok, text } = await sendHttpRequest(this.address, `/v3/${method}`, options);
      return ok ? (JSON.parse(text) as T) : null;
    } catch {
      return null;
    }
  }
}

/** Resolves with the one among `members` that all of them take for the leader; null: there is none. */
export async function findAgreedLeader(members: readonly EtcdMember[]): Promise<EtcdMember | null> {
  const statuses = await Promise.all(members.map((member) => member.status()));
  const isLeader = (at: number): boolean =>
    statuses.every((status) => status && status.leader === statuses[at]?.id);
  return members.find((_, at) => isLeader(at)) ?? null;
}

/** Waits until `members` have one of them as their leader. Rejects with RingkeepError NOT_READY. */
export function waitForLeader(members: readonly EtcdMember[]): Promise<EtcdMember> {
  const probe = async (missing: (text: string) => null) =>
    (await findAgreedLeader(members)) ?? missing('none');
  return eventually(`a leader of ${members.map(({ name }) => name).join(', ')}`, probe, STEP_TIMEOUT_MS);
}

/** Makes `wanted` the leader of `members`. Rejects with RingkeepError NOT_READY. */
export async function makeLeader(members: readonly EtcdMember[], wanted: EtcdMember): Promise<void> {
  const probe = async (missing: (text: string) => null): Promise<true | null> => {
    const [leader, status] = await Promise.all([findAgreedLeader(members), wanted.status()]);
    if (leader === wanted) return true;
    if (status !== null) await leader?.transferLeadership(status.id);
    return missing(`${leader?.name ?? 'nobody'} leads`);
  };
  await eventually(`${wanted.name} as the leader of etcd`, probe, STEP_TIMEOUT_MS);
}
