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
import type { Authority } from './authority.ts';
import { askHttp } from './http.ts';
import { eventually, STEP_MS } from './process.ts';

const ASK_MS = 1_000;
/** A leader that hands over waits for its successor. */
const HAND_OVER_MS = 5_000;
const RECORDS = '/ringkeep/store/entry/partition';

/** Where a member is, each as HOST:PORT. */
export interface MemberPlace {
  readonly name: string;
  /** For its clients. */
  readonly address: string;
  /** Where it listens for the others, and where they are told to dial. */
  readonly peerAddress: string;
  readonly doorAddress: string;
}

/** Rejects with RingkeepError INVALID_ARGUMENT, which says what to do, unless etcd can be run here. */
export async function requireEtcd(): Promise<void> {
  if (process.platform !== 'linux') throw new RingkeepError('INVALID_ARGUMENT', '--etcd needs Linux');
  await promisify(execFile)('etcd', ['--version'], { env: environment() }).catch((cause: unknown) => {
    const text = '--etcd needs the program etcd on the PATH; Debian has it in the package etcd-server';
    throw new RingkeepError('INVALID_ARGUMENT', text, 'not_applied', { cause });
  });
}

/** Without the settings of somebody's own etcd. */
function environment(): NodeJS.ProcessEnv {
  return Object.fromEntries(Object.entries(process.env).filter(([name]) => !name.startsWith('ETCD_')));
}

/** Returns the flags with which a member shows its certificate, and demands one, of clients and of the others. */
function tlsFlags({ directory }: Authority, name: string): string[] {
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
  readonly identity: readonly string[];
  /** Told about the pid of every life. */
  onStart: (pid: number) => void = () => {};
  /** Told how it has ended, if it was not asked to. */
  onOwnEnd: (how: string) => void = () => {};
  readonly #peerAddress: string;
  readonly #authority: Authority | null;
  #child: ChildProcess | null = null;

  constructor(
    place: MemberPlace,
    all: readonly MemberPlace[],
    directory: string,
    authority: Authority | null,
  ) {
    this.#authority = authority;
    this.name = place.name;
    this.address = place.address;
    this.data = join(directory, place.name);
    this.#peerAddress = place.peerAddress;
    this.identity = [
      ...['--name', this.name, '--data-dir', this.data],
      ...['--initial-advertise-peer-urls', this.#urlOf(place.doorAddress)],
      ...[
        '--initial-cluster',
        all.map(({ name, doorAddress }) => `${name}=${this.#urlOf(doorAddress)}`).join(','),
      ],
    ];
  }

  #urlOf(address: string): string {
    return `http${this.#authority === null ? '' : 's'}://${address}`;
  }

  /** The flags with which `etcdctl` reaches it. */
  get endpoint(): string[] {
    const files = this.#authority?.files;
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
      ...[...this.identity, '--listen-peer-urls', this.#urlOf(this.#peerAddress)],
      ...['--listen-client-urls', url, '--advertise-client-urls', url, '--logger', 'zap'],
      ...(this.#authority === null ? [] : tlsFlags(this.#authority, this.name)),
    ];
    const log = openSync(`${this.data}.log`, 'a');
    // Not in the group that a Ctrl-C is sent to.
    const child = spawn('etcd', args, { stdio: ['ignore', log, log], env: environment(), detached: true });
    closeSync(log);
    this.#child = child;
    const ended = (how: string): void => {
      if (this.#child !== child) return;
      this.#child = null;
      this.onOwnEnd(how);
    };
    child.on('error', ({ message }) => ended(`with ${message}`));
    child.on('exit', (code, signal) => ended(code === null ? `by ${signal}` : `with status ${code}`));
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
    const told = await this.#ask<Status>('maintenance/status', {});
    return told && { id: told.header.member_id, leader: told.leader ?? null };
  }

  /** Resolves with the records of partitions, by a linearizable read; null: it cannot do one. */
  async records(timeoutMs = ASK_MS): Promise<PartitionRecord[] | null> {
    const [key, end] = [`${RECORDS}/`, `${RECORDS}0`].map((text) => btoa(text));
    const told = await this.#ask<{ kvs?: { value: string }[] }>(
      'kv/range',
      { key, range_end: end },
      timeoutMs,
    );
    if (told === null) return null;
    return (told.kvs ?? []).map(({ value }) => JSON.parse(atob(value)).value as PartitionRecord);
  }

  /** Asks it, the leader, to let another member lead. */
  async handOver(targetID: string): Promise<void> {
    await this.#ask('maintenance/transfer-leadership', { targetID }, HAND_OVER_MS);
  }

  async #ask<T>(call: string, request: object, timeoutMs = ASK_MS): Promise<T | null> {
    try {
      const question = { agent: this.#authority?.agent ?? null, timeoutMs, body: JSON.stringify(request) };
      const { ok, text } = await askHttp(this.address, `/v3/${call}`, question);
      return ok ? (JSON.parse(text) as T) : null;
    } catch {
      return null;
    }
  }
}

/** Resolves with the one among `members` that all of them take for the leader; null: there is none. */
export async function leaderAmong(members: readonly EtcdMember[]): Promise<EtcdMember | null> {
  const told = await Promise.all(members.map((member) => member.status()));
  const leads = (at: number): boolean => told.every((status) => status && status.leader === told[at]?.id);
  return members.find((_, at) => leads(at)) ?? null;
}

/** Waits until `members` have one of them as their leader. Rejects with RingkeepError NOT_READY. */
export function whenLed(members: readonly EtcdMember[]): Promise<EtcdMember> {
  const probe = async (missing: (text: string) => null) => (await leaderAmong(members)) ?? missing('none');
  return eventually(`a leader of ${members.map(({ name }) => name).join(', ')}`, probe, STEP_MS);
}

/** Makes `wanted` the leader of `members`. Rejects with RingkeepError NOT_READY. */
export async function makeLeader(members: readonly EtcdMember[], wanted: EtcdMember): Promise<void> {
  const probe = async (missing: (text: string) => null): Promise<true | null> => {
    const [leader, status] = await Promise.all([leaderAmong(members), wanted.status()]);
    if (leader === wanted) return true;
    if (status !== null) await leader?.handOver(status.id);
    return missing(`${leader?.name ?? 'nobody'} leads`);
  };
  await eventually(`${wanted.name} as the leader of etcd`, probe, STEP_MS);
}
