/**
 * The routers of a cluster as commands show them: what one router lists, completed by what each says of itself, and where the topology is.
 * The JSON is a contract for scripts: fields are added, never renamed or removed.
 */
import { type RouterRecord, usesEtcd } from '../../common/topology.ts';
import type { RouterStats } from '../../router/index.ts';
import type { StatusReply } from '../../wire/protocol/index.ts';
import { formatTable, statsFromStatus } from '../shared/index.ts';
import { highlightExposed, type ProcessSecurity, summarizeSecurity } from './format-security.ts';

const EMBEDDED = 'embedded';
const FOLLOWER_STORE_PREFIX = 'ringkeep://';

/** A router in the output of `status --json`. Null: not known. */
export interface RouterSummary extends Omit<RouterRecord, 'pid' | 'protocol'>, ProcessSecurity {
  readonly pid: number | null;
  readonly protocol: number | null;
  /** Whether it has answered this command itself. Only then is the rest known. */
  readonly answers: boolean;
  /** Of its package; earlier builds tell none. */
  readonly version: string | null;
  /** What keeps it from its `store`; empty: nothing. */
  readonly storeTrouble: string;
}

/** Who decides, and where the topology is. */
export interface ControlSummary {
  readonly routers: readonly RouterSummary[];
  /** Its id; null: there is none, or a node was asked that knows no routers. */
  readonly controller: string | null;
  /** `embedded`, or the URL of etcd; null: not known. */
  readonly store: string | null;
  /** What keeps the router that was asked from the topology; empty: nothing. */
  readonly storeTrouble: string;
}

/** Tells the status of a router, of any build, from that of a node. */
export function isRouterStatus(status: StatusReply): boolean {
  return statsFromStatus<RouterStats>(status).mode !== undefined;
}

/** Whether a router says that there is no controller. Its status has no figures of nodes then, and the topology is the last one known. */
export function lacksController(status: StatusReply): boolean {
  return statsFromStatus<RouterStats>(status).routers?.every(({ controller }) => !controller) ?? false;
}

/** Returns the summary of a router, completed with the status that the router itself has sent. */
export function mergeOwnStatus(router: RouterSummary, status: StatusReply): RouterSummary {
  const stats = statsFromStatus<RouterStats>(status);
  const { pid = router.pid, protocol = router.protocol, version = null, storeTrouble = '' } = stats;
  return {
    ...router,
    pid,
    protocol,
    answers: true,
    version,
    storeTrouble,
    ...summarizeSecurity(stats.security),
  };
}

function listedRouters(
  status: StatusReply,
): readonly Omit<RouterSummary, 'answers' | 'version' | 'storeTrouble'>[] {
  if (!isRouterStatus(status)) return status.topology?.routers ?? [];
  const { routers, id = '', store } = statsFromStatus<RouterStats>(status);
  if (routers !== undefined) return routers;
  // The controller is of an earlier build, which lists nobody: the router that was asked, or the one that this follows.
  const unknown = { address: '', clientAddress: '', zone: '', pid: null, protocol: null };
  const controller = { id, ...unknown, controller: true, store: EMBEDDED };
  if (store === undefined) return [controller];
  const [address = ''] = store.slice(FOLLOWER_STORE_PREFIX.length).split(',');
  return [
    { ...controller, id: address, address, clientAddress: address },
    { ...controller, controller: false, store },
  ];
}

/** Returns the routers that a status tells of. `askedAt` stands for the address of a router that tells none of its own. */
export function routersIn(status: StatusReply, queriedAddress = ''): RouterSummary[] {
  const { id } = statsFromStatus<RouterStats>(status);
  return listedRouters(status).map((listed) => {
    const router = { ...listed, answers: false, version: null, storeTrouble: '' };
    if (listed.id !== id) return router;
    const addresses = {
      address: listed.address || queriedAddress,
      clientAddress: listed.clientAddress || queriedAddress,
    };
    return mergeOwnStatus({ ...router, ...addresses }, status);
  });
}

/** Returns what is shown of a status and its routers. */
export function summarizeControl(status: StatusReply, routers: readonly RouterSummary[]): ControlSummary {
  const controller = routers.find((router) => router.controller);
  const { store: own = routers[0]?.store, storeTrouble = '' } = statsFromStatus<RouterStats>(status);
  const store = controller?.store ?? (own?.startsWith(FOLLOWER_STORE_PREFIX) ? EMBEDDED : own) ?? null;
  return { routers, controller: controller?.id ?? null, store, storeTrouble };
}

/** Whether there is more to tell than that one router has the embedded store. */
export function isMultiRouterSetup({ routers }: Pick<ControlSummary, 'routers'>): boolean {
  return routers.length > 1 || routers.some(({ store }) => store !== EMBEDDED);
}

/** Returns where the topology is, as a sentence. */
export function storeText({ routers, store }: ControlSummary): string {
  if (store !== EMBEDDED) return `The topology is in ${store}.`;
  const holder = routers.find((router) => router.store === EMBEDDED);
  return `The topology is in the embedded store of ${holder?.id ?? `the router at ${routers[0]?.store}`}.`;
}

/** Returns why there is no controller, as the router that was asked sees it. `waitingFor` is its word. */
export function explainNoController({ store, storeTrouble }: ControlSummary, waitingFor: string): string {
  const source = store === EMBEDDED ? 'the router with the embedded store' : 'etcd';
  if (storeTrouble !== '') return `${source} is unreachable (${storeTrouble})`;
  if (waitingFor !== 'a controller') return `the routers wait for ${waitingFor}`;
  return store === EMBEDDED ? `${source} does not answer` : 'no router has taken over yet';
}

function routerState(router: RouterSummary): string {
  if (!router.answers) return router.controller ? 'controller, does not answer' : 'does not answer';
  if (router.controller) return 'controller';
  if (router.storeTrouble !== '')
    return `serves, without ${usesEtcd(router) ? 'etcd' : 'the router it follows'}`;
  return usesEtcd(router) ? 'serves, stands by' : 'serves, follows';
}

/** Returns a table of routers. */
export function routerTable(routers: readonly RouterSummary[]): string {
  const hasZones = routers.some(({ zone }) => zone !== '');
  const rows = routers.map((router) => [
    ...[router.id, router.clientAddress || '-', ...(hasZones ? [router.zone || '-'] : [])],
    ...[`${router.pid ?? '-'}`, routerState(router)],
  ]);
  return highlightExposed(
    formatTable([['ROUTER', 'ADDRESS', ...(hasZones ? ['ZONE'] : []), 'PID', 'STATE'], ...rows]),
    routers,
  );
}
