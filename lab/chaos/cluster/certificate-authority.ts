/**
 * The authority of a secure cluster of the run's own: a certificate for each process, one for the run itself, and the user of the workloads.
 * The run looks at the cluster as a router, since no user is let in where no topology is known, and it has to see that too.
 * INVARIANT: clients get the user's token and nothing else.
 */
import { readFileSync } from 'node:fs';
import { Agent } from 'node:https';
import { join } from 'node:path';
import { connect } from 'node:tls';
import { initCa, issue, renew } from '#src/cli/certs/index.ts';
import { credentialsOf } from '#src/client/api/index.ts';
import type { AccessOptions } from '#src/client/index.ts';
import type { ChangeResult, Grant, PolicyRequest } from '#src/common/access/index.ts';
import {
  type CertificateFiles,
  type CertificateRole,
  certificateFiles,
} from '#src/common/disk/certificate-files.ts';
import { type CertificateIdentity, createConnector, parseAddress } from '#src/wire/dial/index.ts';
import { type Connector, makeHello } from '#src/wire/protocol/index.ts';
import { HOST, STEP_TIMEOUT_MS } from './process.ts';

/** Of the run's certificate, and of the user and the role of its workloads. */
const NAME = 'chaos';
const HANDSHAKE_MS = 2_000;

type Pems = Record<keyof CertificateFiles, string>;

function readPems(directory: string, role: CertificateRole, name: string): Pems {
  const { ca, cert, key } = certificateFiles(directory, role, name);
  return { ca: readFileSync(ca, 'utf8'), cert: readFileSync(cert, 'utf8'), key: readFileSync(key, 'utf8') };
}

/** See the head of this file. */
export class CertificateAuthority {
  readonly directory: string;
  /** How the run itself calls, and asks over HTTP. */
  readonly adminAccess: AccessOptions;
  readonly connector: Connector;
  readonly agent: Agent;
  /** The files of that, for programs of others. */
  readonly files: CertificateFiles;
  readonly #pems: Pems;
  #token: string | undefined;

  private constructor(directory: string) {
    this.directory = directory;
    this.files = certificateFiles(directory, 'router', NAME);
    this.#pems = readPems(directory, 'router', NAME);
    this.adminAccess = { tls: this.#pems };
    this.connector = createConnector(credentialsOf(undefined, this.adminAccess));
    this.agent = new Agent({ ...this.#pems, keepAlive: true, timeout: HANDSHAKE_MS });
  }

  /** Makes one below a cluster's directory, with certificates for these. */
  static async create(
    parent: string,
    holders: readonly CertificateIdentity[],
  ): Promise<CertificateAuthority> {
    const directory = join(parent, 'certs');
    await initCa(directory);
    await issue(directory, { role: 'user', name: 'admin' });
    for (const holder of [...holders, { role: 'router', name: NAME } as const])
      await issue(directory, { ...holder, hosts: [HOST] });
    return new CertificateAuthority(directory);
  }

  /** What clients connect with, once `enrol` has resolved. */
  get access(): AccessOptions {
    return { tls: { ca: this.#pems.ca }, ...(this.#token !== undefined && { token: this.#token }) };
  }

  /** Makes the user of the workloads at a router, as the first administrator. Rejects with RingkeepError. */
  async createWorkloadUser(address: string, grants: readonly Grant[]): Promise<void> {
    const admin = createConnector(
      credentialsOf(undefined, { tls: readPems(this.directory, 'user', 'admin') }),
    );
    const sendCommand = async (command: PolicyRequest): Promise<ChangeResult> => {
      const hello = makeHello({ role: 'client' });
      return JSON.parse(
        (await admin.access(address, hello, JSON.stringify(command), STEP_TIMEOUT_MS)).answer,
      );
    };
    await sendCommand({ order: 'addRole', name: NAME });
    for (const grant of grants) await sendCommand({ order: 'allow', role: NAME, ...grant });
    await sendCommand({ order: 'addUser', name: NAME, password: null, roles: [NAME] });
    this.#token = (await sendCommand({ order: 'createToken', user: NAME, ttlMs: null, note: '' }))
      .token!.secret;
  }

  /** Signs all certificates anew. Resolves with when the first of them ends, ms since 1970. */
  async renew(): Promise<number> {
    return Math.min(...(await renew(this.directory)).map(({ expiresAt }) => expiresAt));
  }

  /** Resolves with when the certificate ends that is shown at an address, ms since 1970; null: no handshake comes about. */
  shownAt(address: string): Promise<number | null> {
    return new Promise((resolve) => {
      const socket = connect({ ...parseAddress(address), ...this.#pems, timeout: HANDSHAKE_MS }, () => {
        resolve(Date.parse(socket.getPeerCertificate().valid_to));
        socket.end().resume();
      });
      socket.on('timeout', () => socket.destroy()).on('error', () => {});
      socket.on('close', () => resolve(null));
    });
  }
}
