/** Carries out the playground's actions. The caller has checked the token. */
import { setImmediate as nextTurn } from 'node:timers/promises';
import { ADMIN } from '../../../access/policy/index.ts';
import { createClient } from '../../../client/api/index.ts';
import { certificateFiles } from '../../../disk/certificate-files.ts';
import type {
  LoadSettings,
  PlaygroundAction,
  PlaygroundLogin,
  PlaygroundNode,
  PlaygroundState,
} from '../../../gateway/index.ts';
import { formatAddress, parseClusterUrl } from '../../../wire/dial/index.ts';
import { type ClusterEndpoint, invalidArgument, plainEndpoint, secureEndpoint } from '../../shared/index.ts';
import type { Cluster } from '../cluster.ts';
import type { Layout } from '../layout.ts';
import { certsIn } from '../secure.ts';
import type { SupervisedProcess } from '../supervised-process.ts';
import { AdminLogin, policySender } from './admin-login.ts';
import { Load } from './load.ts';

/** The result of an action, or the reason why the current state forbids it. */
type Answer = { result: PlaygroundState | PlaygroundLogin } | { conflict: string };

/** The playground of one `up`. It runs at most one load at a time. */
export class Playground {
  readonly #cluster: Cluster;
  readonly #layout: Layout;
  readonly #login = new AdminLogin(policySender(() => this.#connection()));
  #load: Load | null = null;

  constructor(cluster: Cluster, layout: Layout) {
    this.#cluster = cluster;
    this.#layout = layout;
  }

  /** Carries out an action. Rejects with RingkeepError. */
  async perform(request: PlaygroundAction): Promise<Answer> {
    switch (request.action) {
      case 'login':
        if (!this.#layout.secure)
          throw invalidArgument('this cluster is open, so it has no users and needs no login');
        return { result: await this.#login.logIn() };
      case 'startLoad':
        if (this.#load !== null && this.#load.phase !== 'stopped')
          return { conflict: `the previous load is still ${this.#load.phase}` };
        this.#startLoad(request);
        break;
      case 'stopLoad':
        this.#load?.stop();
        break;
      case 'kill':
      case 'pause':
      case 'slowDisk':
      case 'hangDisk': {
        const node = this.#node(request.node);
        const { state } = node.status;
        if (state !== 'running') return { conflict: `${request.node} is ${state}, not running` };
        if (request.action === 'kill') node.killFor(request.durationMs);
        else if (request.action === 'pause') node.pauseFor(request.durationMs);
        else
          node.delaySyncsFor(
            request.action === 'slowDisk' ? request.delayMs : Number.POSITIVE_INFINITY,
            request.durationMs,
          );
        this.#load?.observeNodes();
        break;
      }
      case 'resume':
        this.#node(request.node).resume();
        // The node's state changes asynchronously, and the response should show the new one.
        await nextTurn();
        break;
      case 'state':
        break;
    }
    return { result: { load: this.#load?.state() ?? null, nodes: this.#nodes() } };
  }

  /** Ends the load immediately. */
  close(): void {
    this.#load?.close();
  }

  #nodes(): PlaygroundNode[] {
    return this.#cluster.nodes.map(({ spec, status }) => ({ id: spec.name, ...status }));
  }

  #node(id: string): SupervisedProcess {
    const { nodes } = this.#cluster;
    const node = nodes.find(({ spec }) => spec.name === id);
    if (node !== undefined) return node;
    throw invalidArgument(
      `there is no node ${id}; the nodes are ${nodes.map(({ spec }) => spec.name).join(', ')}`,
    );
  }

  /** Reads the admin user's certificate at each call, because it may have been renewed. */
  #connection(): ClusterEndpoint & { endpoints: string[] } {
    const { url } = this.#cluster;
    const files = certificateFiles(certsIn(this.#layout.directory), 'user', ADMIN);
    const endpoint = this.#layout.secure ? secureEndpoint(url, files, files) : plainEndpoint(url);
    return { ...endpoint, endpoints: parseClusterUrl(url).map(formatAddress) };
  }

  #startLoad({ rate, hotKey, durationMs }: LoadSettings): void {
    const { connector, endpoints } = this.#connection();
    const db = createClient(connector, { endpoints }, {}, connector);
    // A fault that did not come from the playground, such as `kill -9`, changes this text too.
    const describeNodes = () =>
      this.#nodes()
        .map(({ state, pid, disk }) => `${state} ${pid} ${disk}`)
        .join();
    this.#load = new Load(db, { rate, hotKey, durationMs }, describeNodes);
  }
}
