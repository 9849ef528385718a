/**
 * A real Kubernetes API server and controller manager on loopback, without worker machines.
 * INVARIANT: every program that it runs gets this server's kubeconfig, and so cannot reach another cluster.
 */
import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import { type RequestOptions, request as requestHttp } from 'node:http';
import { request as requestHttps } from 'node:https';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import type { ConnectionOptions } from 'node:tls';
import { fileURLToPath } from 'node:url';
import { freePort } from '../../lab/chaos/cluster/ports.ts';
import { runProgram } from '../support/command.ts';
import { TestEtcd } from '../support/etcd.ts';
import { requirePackages } from '../support/programs.ts';
import { TestCertificate } from '../support/test-ca.ts';
import { eventually } from '../support/wait.ts';

/** The root of the repository, with a final slash. */
export const ROOT = fileURLToPath(new URL('../../', import.meta.url));

const TOKEN = 'administrator-of-the-test';
const CONTROLLERS = 'statefulset,deployment,replicaset,job,serviceaccount,pvc-protection,garbagecollector';
/** The kinds of cert-manager and of the Prometheus operator. Their stand-in definitions accept any fields. */
const CUSTOM_KINDS = {
  'cert-manager.io': ['Certificate', 'Issuer'],
  'monitoring.coreos.com': ['PodMonitor', 'PrometheusRule'],
};

/** Makes one HTTP or HTTPS request. A connection failure has the status 0. */
export function send(
  url: string,
  options: RequestOptions & ConnectionOptions,
  body = '',
): Promise<{ status: number; body: string }> {
  const request = url.startsWith('https:') ? requestHttps : requestHttp;
  return new Promise((resolve) => {
    const fail = ({ message }: Error): void => resolve({ status: 0, body: message });
    request(url, { signal: AbortSignal.timeout(30_000), ...options }, (response) =>
      text(response).then((reply) => resolve({ status: response.statusCode!, body: reply }), fail),
    )
      .on('error', fail)
      .end(body);
  });
}

/** Sends a signal to a child process, and resolves when it has exited. */
export async function endProcess(child: ChildProcess | undefined, signal: NodeJS.Signals): Promise<void> {
  if (child?.kill(signal)) await once(child, 'exit');
}

/** The caller that starts it must stop it. */
export class ControlPlane {
  readonly #etcd: TestEtcd;
  readonly #children: ChildProcess[] = [];
  #log = '';
  readonly port: number;
  /** The CA of the API server's certificate, in PEM. */
  ca = '';

  private constructor(etcd: TestEtcd, port: number) {
    this.#etcd = etcd;
    this.port = port;
  }

  /** A temporary directory, which `stop` removes. */
  get directory(): string {
    return this.#etcd.directory;
  }

  /** The variables with which `kubectl` and `helm` use this server. */
  get env(): NodeJS.ProcessEnv {
    return { PATH: process.env.PATH, HOME: this.directory, KUBECONFIG: join(this.directory, 'kubeconfig') };
  }

  static async start(): Promise<ControlPlane> {
    requirePackages('kubernetes-server', 'kubernetes-client', 'kubernetes-helm');
    const plane = new ControlPlane(await TestEtcd.start({ members: 1 }), await freePort());
    await plane.#start().catch(async (error: unknown) => {
      await plane.stop();
      throw error;
    });
    return plane;
  }

  #write(name: string, contents: string): string {
    writeFileSync(join(this.directory, name), contents);
    return join(this.directory, name);
  }

  #spawn(program: string, args: string[]): void {
    const child = spawn(program, args, { stdio: ['ignore', 'ignore', 'pipe'] });
    child.stderr.on('data', (chunk) => {
      this.#log = (this.#log + chunk).slice(-2_000);
    });
    this.#children.push(child);
  }

  async #start(): Promise<void> {
    const ca = await TestCertificate.root();
    const own = await ca.issue('test', 'kube-apiserver');
    this.ca = ca.cert;
    const key = this.#write('server.key', own.key);
    const cert = this.#write('server.crt', own.cert);
    const cluster = {
      server: `https://127.0.0.1:${this.port}`,
      'certificate-authority': this.#write('ca.crt', ca.cert),
    };
    const config = {
      clusters: [{ name: 'test', cluster }],
      users: [{ name: 'test', user: { token: TOKEN } }],
      contexts: [{ name: 'test', context: { cluster: 'test', user: 'test' } }],
      'current-context': 'test',
    };
    const kubeconfig = this.#write(
      'kubeconfig',
      JSON.stringify({ apiVersion: 'v1', kind: 'Config', ...config }),
    );
    this.#spawn('kube-apiserver', [
      `--etcd-servers=http://${this.#etcd.members[0]!.address}`,
      ...['--bind-address=127.0.0.1', '--advertise-address=127.0.0.1', `--secure-port=${this.port}`],
      ...['--endpoint-reconciler-type=none', '--service-cluster-ip-range=10.96.0.0/16'],
      ...[`--tls-cert-file=${cert}`, `--tls-private-key-file=${key}`],
      ...[`--service-account-key-file=${cert}`, `--service-account-signing-key-file=${key}`],
      ...['--service-account-issuer=test', '--authorization-mode=RBAC'],
      `--token-auth-file=${this.#write('tokens', `${TOKEN},admin,admin,system:masters\n`)}`,
    ]);
    await eventually('the API server', async (notYet) => {
      if (this.#children[0]!.exitCode !== null) throw new Error(`the API server has exited: ${this.#log}`);
      const headers = { authorization: `Bearer ${TOKEN}` };
      const { status } = await send(`${cluster.server}/readyz`, { ca: this.ca, headers });
      return status === 200 || notYet(this.#log);
    });
    this.#spawn('kube-controller-manager', [
      ...[`--kubeconfig=${kubeconfig}`, `--controllers=${CONTROLLERS}`],
      ...['--secure-port=0', '--leader-elect=false'],
    ]);
    for (const [group, kinds] of Object.entries(CUSTOM_KINDS))
      for (const kind of kinds) await this.#defineKind(group, kind);
  }

  async #defineKind(group: string, kind: string): Promise<void> {
    const plural = `${kind.toLowerCase()}s`;
    const schema = { openAPIV3Schema: { type: 'object', 'x-kubernetes-preserve-unknown-fields': true } };
    const versions = [{ name: 'v1', served: true, storage: true, schema }];
    await this.call('POST', '/apis/apiextensions.k8s.io/v1/customresourcedefinitions', {
      metadata: { name: `${plural}.${group}` },
      spec: { group, names: { kind, plural }, scope: 'Namespaced', versions },
    });
    await eventually(`the kind ${kind}`, (notYet) =>
      this.call('GET', `/apis/${group}/v1/${plural}`).catch(({ message }) => notYet(message)),
    );
  }

  /** Calls the API as its administrator. Rejects unless the call succeeds. */
  async call<Reply = object>(method: string, path: string, body?: object): Promise<Reply> {
    const type = method === 'PATCH' ? 'application/merge-patch+json' : 'application/json';
    const headers = { authorization: `Bearer ${TOKEN}`, 'content-type': type };
    const url = `https://127.0.0.1:${this.port}${path}`;
    const reply = await send(url, { method, headers, ca: this.ca }, JSON.stringify(body));
    if (reply.status < 200 || reply.status >= 300) throw new Error(`${method} ${path}: ${reply.body}`);
    return JSON.parse(reply.body);
  }

  /** Lists the objects of a kind, such as `pods`, in a namespace. */
  async list<Item>(namespace: string, plural: string, group = 'api/v1'): Promise<Item[]> {
    return (await this.call<{ items: Item[] }>('GET', `/${group}/namespaces/${namespace}/${plural}`)).items;
  }

  /** Creates a namespace that admits only pods of the security level `restricted`. */
  async createNamespace(name: string): Promise<void> {
    const labels = { 'pod-security.kubernetes.io/enforce': 'restricted' };
    await this.call('POST', '/api/v1/namespaces', { metadata: { name, labels } });
  }

  /** Creates a secret from the text of its entries. */
  async createSecret(namespace: string, name: string, stringData: Record<string, string>): Promise<void> {
    await this.call('POST', `/api/v1/namespaces/${namespace}/secrets`, { metadata: { name }, stringData });
  }

  /** Runs a command line such as `helm lint`, split at spaces, in the repository. Resolves with its output, or rejects. */
  async run(commandLine: string, input = ''): Promise<string> {
    const [program, ...args] = commandLine.split(' ');
    const { status, stdout, stderr } = await runProgram(program!, args, {
      cwd: ROOT,
      env: this.env,
      input,
      timeoutMs: 300_000,
    });
    if (status !== 0) throw new Error(`${commandLine} exited with ${status}:\n${stdout}${stderr}`);
    return stdout;
  }

  async stop(): Promise<void> {
    await Promise.all(this.#children.map((child) => endProcess(child, 'SIGKILL')));
    await this.#etcd.stop();
  }
}
