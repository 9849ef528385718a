/** Real members of etcd on loopback, for tests: Debian's `etcd-server` and `etcd-client`, or any others on the PATH. */
import { type ChildProcess, execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { freePort } from '../../lab/chaos/cluster/ports.ts';
import { etcdRestoreProgram } from '../../lab/chaos/os/tools.ts';
import { requirePackages } from './programs.ts';
import { soon } from './wait.ts';

const run = promisify(execFile);

interface Member {
  readonly name: string;
  readonly address: string;
  readonly peerUrl: string;
  process: ChildProcess | null;
}

/** Files in PEM, for a server on 127.0.0.1 and for its clients. */
export interface TlsFiles {
  readonly ca: string;
  readonly cert: string;
  readonly key: string;
}

/** Creates a CA and a certificate from it in a directory. */
export async function makeCertificates(directory: string, name: string, ip = '127.0.0.1'): Promise<TlsFiles> {
  requirePackages('openssl');
  const [ca, caKey, cert, key] = ['ca.pem', 'ca.key', 'cert.pem', 'cert.key'].map((file) =>
    join(directory, `${name}-${file}`),
  ) as [string, string, string, string];
  const request = 'req -x509 -newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes -days 2'.split(' ');
  await run('openssl', [...request, '-subj', `/CN=${name}`, '-keyout', caKey, '-out', ca]);
  const extensions = [`subjectAltName=IP:${ip}`, 'basicConstraints=CA:FALSE'].flatMap((text) => [
    '-addext',
    text,
  ]);
  await run('openssl', [
    ...request,
    ...extensions,
    '-subj',
    '/CN=member',
    '-CA',
    ca,
    '-CAkey',
    caKey,
    '-keyout',
    key,
    '-out',
    cert,
  ]);
  return { ca, cert, key };
}

/** One etcd cluster. The caller that starts it must stop it. */
export class TestEtcd {
  readonly directory = mkdtempSync(join(tmpdir(), 'ringkeep-etcd-'));
  readonly members: Member[] = [];
  /** Null: plain text. */
  tls: TlsFiles | null = null;
  #prefixes = 0;

  /** Resolves once it has a leader. `secure`: TLS, and clients show a certificate; with these files, or new ones. */
  static async start({ members = 3, secure = false as boolean | TlsFiles } = {}): Promise<TestEtcd> {
    requirePackages('etcd-server', 'etcd-client');
    const etcd = new TestEtcd();
    if (secure) etcd.tls = secure === true ? await makeCertificates(etcd.directory, 'etcd') : secure;
    const free = async (): Promise<string> => `127.0.0.1:${await freePort()}`;
    for (let n = 1; n <= members; n += 1) {
      const [address, peerUrl] = [await free(), `http://${await free()}`];
      etcd.members.push({ name: `e${n}`, address, peerUrl, process: null });
    }
    await etcd.startMembers().catch(async (error: unknown) => {
      await etcd.stop();
      throw error;
    });
    return etcd;
  }

  /** Returns a URL with an unused prefix. */
  freshUrl(): string {
    return `etcd://${this.members.map(({ address }) => address).join(',')}/test${++this.#prefixes}`;
  }

  #urlOf({ address }: Member): string {
    return `${this.tls ? 'https' : 'http'}://${address}`;
  }

  #identity({ name, peerUrl }: Member): string[] {
    const cluster = this.members.map((member) => `${member.name}=${member.peerUrl}`).join(',');
    const data = join(this.directory, name);
    return [
      `--name=${name}`,
      `--data-dir=${data}`,
      `--initial-cluster=${cluster}`,
      `--initial-advertise-peer-urls=${peerUrl}`,
    ];
  }

  /** Starts the members that do not run, and waits until all can read. */
  async startMembers(): Promise<void> {
    const { tls } = this;
    const secure = tls
      ? [
          `--cert-file=${tls.cert}`,
          `--key-file=${tls.key}`,
          `--trusted-ca-file=${tls.ca}`,
          '--client-cert-auth',
        ]
      : [];
    for (const member of this.members) {
      const url = this.#urlOf(member);
      const urls = [
        `--listen-client-urls=${url}`,
        `--advertise-client-urls=${url}`,
        `--listen-peer-urls=${member.peerUrl}`,
      ];
      member.process ??= spawn('etcd', [...this.#identity(member), ...urls, ...secure], { stdio: 'ignore' });
    }
    await soon(() => this.leader(), { timeout: 30_000, interval: 100 });
  }

  async kill(...members: Member[]): Promise<void> {
    const ends = members.map((member) => {
      const { process } = member;
      member.process = null;
      return process?.kill('SIGKILL') && once(process, 'exit');
    });
    await Promise.all(ends);
  }

  /** Runs etcdctl against the members that run; resolves with its output. */
  async ctl(...args: string[]): Promise<string> {
    const { tls } = this;
    const urls = this.members.filter(({ process }) => process !== null).map((member) => this.#urlOf(member));
    const secure = tls ? [`--cacert=${tls.ca}`, `--cert=${tls.cert}`, `--key=${tls.key}`] : [];
    const options = { env: { ...process.env, ETCDCTL_API: '3' }, maxBuffer: 2 ** 26 };
    return (await run('etcdctl', [`--endpoints=${urls}`, ...secure, ...args], options)).stdout;
  }

  /** Rejects unless all members that run name the same one. */
  async leader(): Promise<Member> {
    // The columns of the default output differ between versions of etcd. The ids are quoted before parsing,
    // because they have 64 bits.
    const json = (await this.ctl('endpoint', 'status', '--write-out=json')).replace(
      /"(member_id|leader)":(\d+)/g,
      '"$1":"$2"',
    );
    const statuses: { Endpoint: string; Status: { header: { member_id: string }; leader?: string } }[] =
      JSON.parse(json);
    const leaders = this.members.filter((member) =>
      statuses.some(
        ({ Endpoint, Status }) =>
          Endpoint === this.#urlOf(member) && Status.leader === Status.header.member_id,
      ),
    );
    if (leaders.length !== 1) throw new Error(`etcd has ${leaders.length} leaders`);
    return leaders[0]!;
  }

  /** Grows with every write. */
  async revision(): Promise<number> {
    return JSON.parse(await this.ctl('get', 'none', '--write-out=json')).header.revision;
  }

  /**
   * Takes a backup. Resolves with a function that stops all members, replaces their data with the backup, and
   * starts them.
   */
  async backup(): Promise<() => Promise<void>> {
    const file = join(this.directory, `backup-${await this.revision()}`);
    const from = this.#urlOf(await this.leader());
    await run('etcdctl', [`--endpoints=${from}`, 'snapshot', 'save', file]);
    return async () => {
      await this.kill(...this.members);
      for (const member of this.members) {
        rmSync(join(this.directory, member.name), { recursive: true });
        await run(etcdRestoreProgram(), ['snapshot', 'restore', file, ...this.#identity(member)]);
      }
      await this.startMembers();
    };
  }

  async stop(): Promise<void> {
    await this.kill(...this.members);
    rmSync(this.directory, { recursive: true, force: true });
  }
}
