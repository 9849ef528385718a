/**
 * The routers of a cluster as commands show them: what one router lists, completed by what each says of itself, and where the topology is.
 * The JSON is a contract for scripts: fields are added, never renamed or removed.
 */
import { type RouterRecord, usesEtcd } from '../../common/topology.ts';
import type { RouterFigures } from '../../router/index.ts';
import type { Connector, StatusReply } from '../../wire/protocol/index.ts';
import { figuresIn, statusAt, table } from '../shared/index.ts';
import { type Protected, showSecurity, withExposedInRed } from './shown-security.ts';

/** A router that is asked waits a second for a controller that hangs. */
export const ROUTER_MS = 2_000;
const EMBEDDED = 'embedded';
const FOLLOWS = 'ringkeep://';

/** A router in the output of `status --json`. Null: not known. */
export interface ShownRouter extends Omit<RouterRecord, 'pid' | 'protocol'>, Protected {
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
export interface ShownControl {
  readonly routers: readonly ShownRouter[];
  /** Its id; null: there is none, or a node was asked that knows no routers. */
  readonly controller: string | null;
  /** `embedded`, or the URL of etcd; null: not known. */
  readonly store: string | null;
  /** What keeps the router that was asked from the topology; empty: nothing. */
  readonly storeTrouble: string;
}

/** Tells the status of a router, of any build, from that of a node. */
export function isOfRouter(status: StatusReply): boolean {
  return figuresIn<RouterFigures>(status).mode !== undefined;
}

/** Whether a router says that there is no controller. Its status has no figures of nodes then, and the topology is the last one known. */
export function lacksController(status: StatusReply): boolean {
  return figuresIn<RouterFigures>(status).routers?.every(({ controller }) => !controller) ?? false;
}

function withOwnWord(router: ShownRouter, status: StatusReply): ShownRouter {
  const figures = figuresIn<RouterFigures>(status);
  const { pid = router.pid, protocol = router.protocol, version = null, storeTrouble = '' } = figures;
  return {
    ...router,
    pid,
    protocol,
    answers: true,
    version,
    storeTrouble,
    ...showSecurity(figures.security),
  };
}

function listedIn(status: StatusReply): readonly Omit<ShownRouter, 'answers' | 'version' | 'storeTrouble'>[] {
  if (!isOfRouter(status)) return status.topology?.routers ?? [];
  const { routers, id = '', store } = figuresIn<RouterFigures>(status);
  if (routers !== undefined) return routers;
  // The controller is of an earlier build, which lists nobody: the router that was asked, or the one that this follows.
  const unknown = { address: '', clientAddress: '', zone: '', pid: null, protocol: null };
  const controller = { id, ...unknown, controller: true, store: EMBEDDED };
  if (store === undefined) return [controller];
  const [address = ''] = store.slice(FOLLOWS.length).split(',');
  return [
    { ...controller, id: address, address, clientAddress: address },
    { ...controller, controller: false, store },
  ];
}

/** Returns the routers that a status tells of. `askedAt` stands for the address of a router that tells none of its own. */
export function routersIn(status: StatusReply, askedAt = ''): ShownRouter[] {
  const { id } = figuresIn<RouterFigures>(status);
  return listedIn(status).map((listed) => {
    const router = { ...listed, answers: false, version: null, storeTrouble: '' };
    if (listed.id !== id) return router;
    const addresses = { address: listed.address || askedAt, clientAddress: listed.clientAddress || askedAt };
    return withOwnWord({ ...router, ...addresses }, status);
  });
}

/** Returns the routers, each with its own word if it answers in time. Never rejects. */
export function askRouters(
  routers: readonly ShownRouter[],
  timeoutMs: number,
  connector?: Connector,
): Promise<ShownRouter[]> {
  const ask = async (router: ShownRouter): Promise<ShownRouter> => {
    if (router.answers || router.clientAddress === '') return router;
    const status = await statusAt(router.clientAddress, Math.min(timeoutMs, ROUTER_MS), connector).catch(
      () => null,
    );
    if (status === null || !isOfRouter(status)) return router;
    const { id = router.id } = figuresIn<RouterFigures>(status);
    // One whose name was not known goes by its address until now. Else another router may have taken its place.
    return id === router.id || router.pid === null ? withOwnWord({ ...router, id }, status) : router;
  };
  return Promise.all(routers.map(ask));
}

/** Returns what is shown of a status and its routers. */
export function showControl(status: StatusReply, routers: readonly ShownRouter[]): ShownControl {
  const controller = routers.find((router) => router.controller);
  const { store: own = routers[0]?.store, storeTrouble = '' } = figuresIn<RouterFigures>(status);
  const store = controller?.store ?? (own?.startsWith(FOLLOWS) ? EMBEDDED : own) ?? null;
  return { routers, controller: controller?.id ?? null, store, storeTrouble };
}

/** Whether there is more to tell than that one router has the embedded store. */
export function hasManyParts({ routers }: Pick<ShownControl, 'routers'>): boolean {
  return routers.length > 1 || routers.some(({ store }) => store !== EMBEDDED);
}

/** Returns where the topology is, as a sentence. */
export function storeText({ routers, store }: ShownControl): string {
  if (store !== EMBEDDED) return `The topology is in ${store}.`;
  const holder = routers.find((router) => router.store === EMBEDDED);
  return `The topology is in the embedded store of ${holder?.id ?? `the router at ${routers[0]?.store}`}.`;
}

/** Returns why there is no controller, as the router that was asked sees it. `waitingFor` is its word. */
export function whyNoController({ store, storeTrouble }: ShownControl, waitingFor: string): string {
  const source = store === EMBEDDED ? 'the router with the embedded store' : 'etcd';
  if (storeTrouble !== '') return `${source} is out of reach (${storeTrouble})`;
  if (waitingFor !== 'a controller') return `the routers wait for ${waitingFor}`;
  return store === EMBEDDED ? `${source} does not answer` : 'no router has taken over yet';
}

function routerState(router: ShownRouter): string {
  if (!router.answers) return router.controller ? 'controller, does not answer' : 'does not answer';
  if (router.controller) return 'controller';
  if (router.storeTrouble !== '')
    return `serves, without ${usesEtcd(router) ? 'etcd' : 'the router it follows'}`;
  return usesEtcd(router) ? 'serves, stands by' : 'serves, follows';
}

/** Returns a table of routers. */
export function routerTable(routers: readonly ShownRouter[]): string {
  const hasZones = routers.some(({ zone }) => zone !== '');
  const rows = routers.map((router) => [
    ...[router.id, router.clientAddress || '-', ...(hasZones ? [router.zone || '-'] : [])],
    ...[`${router.pid ?? '-'}`, routerState(router)],
  ]);
  return withExposedInRed(
    table([['ROUTER', 'ADDRESS', ...(hasZones ? ['ZONE'] : []), 'PID', 'STATE'], ...rows]),
    routers,
  );
}
