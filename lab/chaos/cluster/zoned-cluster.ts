/**
 * Puts a cluster without a single point of failure together, with a proxy in the place of every link that may be cut:
 *
 *     zone a: n1 e1 r1      zone b: n2 e2 r2      zone c: n3 e3      no zone: the clients
 *
 * INVARIANT: nobody is told an address that leads past a proxy: `--peer` steers routers and nodes, `--advertise-client` clients, and the
 * members of etcd advertise their doors (peer-door.ts).
 */
import { mkdtemp, rm } from 'node:fs/promises';
import type { Server } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { parseAddress } from '#src/wire/dial/index.ts';
import { Authority } from './authority.ts';
import { EtcdMember, type MemberPlace, requireEtcd } from './etcd.ts';
import { type Endpoint, everyWay, Links, type Way } from './links.ts';
import { openDoor } from './peer-door.ts';
import { ClusterProcess, freePort, HOST } from './process.ts';
import { type ClusterShape, certsFlags, HTTP, ProcessCluster, urlOf } from './process-cluster.ts';
import { CLIENTS, type ZoneParts, Zones } from './zones.ts';

const ZONES = ['a', 'b', 'c'];
const ROUTERS = 2;

/** What of such a cluster may be chosen. It begins with one node in each zone, and each of them votes on every partition. */
export type ZonedShape = Required<
  Pick<ClusterShape, 'spares' | 'partitions' | 'nodeFlags' | 'keep' | 'seed' | 'secure'>
> & {
  /** Clients go through proxies too. That is most of this program's work, and slows them, so only where they are to be cut off. */
  readonly cutsClients: boolean;
};

/** Where everybody listens. */
interface Layout {
  readonly routers: readonly Endpoint[];
  readonly nodes: readonly Endpoint[];
  readonly members: readonly MemberPlace[];
}

async function layOut(nodes: number): Promise<Layout> {
  const address = async (): Promise<string> => `${HOST}:${await freePort()}`;
  const some = async (letter: string, count: number): Promise<Endpoint[]> => {
    const endpoints: Endpoint[] = [];
    for (let at = 1; at <= count; at += 1)
      endpoints.push({ name: `${letter}${at}`, address: await address() });
    return endpoints;
  };
  const members: MemberPlace[] = [];
  for (const member of await some('e', ZONES.length))
    members.push({ ...member, peerAddress: await address(), doorAddress: await address() });
  return { routers: await some('r', ROUTERS), nodes: await some('n', nodes), members };
}

function authorityOf({ routers, nodes, members }: Layout, directory: string): Promise<Authority> {
  return Authority.create(directory, [
    ...routers.map(({ name }) => ({ role: 'router', name }) as const),
    ...nodes.map(({ name }) => ({ role: 'node', name }) as const),
    ...members.map(({ name }) => ({ role: 'etcd', name }) as const),
  ]);
}

/** Opens all links; if one fails, none stays open. */
async function connect(
  layout: Layout,
  directory: string,
  { seed, cutsClients }: ZonedShape,
  authority: Authority | null,
): Promise<ZoneParts> {
  const { routers, nodes, members } = layout;
  const opened: { close(): void }[] = [];
  const open = async (endpoints: readonly Endpoint[], dials: readonly Way[]): Promise<Links> => {
    const ports: number[] = [];
    while (ports.length < dials.length) ports.push(await freePort());
    const links = await Links.open(endpoints, dials, ports, seed);
    opened.push(links);
    return links;
  };
  const servers = [...routers, ...nodes];
  const ofClients = cutsClients ? servers.map(({ name }) => ({ from: CLIENTS, to: name })) : [];
  const toEtcd = routers.flatMap((router) => members.map(({ name }) => ({ from: router.name, to: name })));
  const asPeers = members.map(({ name, peerAddress }) => ({ name, address: peerAddress }));
  const etcd = members.map((place) => new EtcdMember(place, members, directory, authority));
  const zoneOf = new Map(
    [routers, nodes, members].flatMap((kind) =>
      kind.map(({ name }, at) => [name, ZONES[at % ZONES.length]!]),
    ),
  );
  try {
    const inner = await open(servers, everyWay(servers));
    const outer = await open([...servers, ...members], [...ofClients, ...toEtcd]);
    const peers = await open(asPeers, everyWay(asPeers));
    const doors: Server[] = [];
    for (const [at, member] of etcd.entries()) {
      const { port } = parseAddress(members[at]!.doorAddress);
      doors.push(await openDoor(member, etcd.toSpliced(at, 1), peers, port));
      opened.push(doors[at]!);
    }
    return { etcd, zoneOf, inner, outer, peers, doors, cutsClients };
  } catch (error) {
    for (const part of opened) part.close();
    throw error;
  }
}

/** Prepares the cluster without starting it; its caller stops it. Rejects with RingkeepError INVALID_ARGUMENT where there is no etcd. */
export async function prepareZones(shape: ZonedShape): Promise<ProcessCluster> {
  await requireEtcd();
  const size = ZONES.length;
  const layout = await layOut(size + shape.spares);
  const directory = await mkdtemp(join(tmpdir(), 'ringkeep-chaos-'));
  const giveUp = async (error: unknown): Promise<never> => {
    await rm(directory, { recursive: true, force: true });
    throw error;
  };
  const authority = shape.secure ? await authorityOf(layout, directory).catch(giveUp) : null;
  const parts = await connect(layout, directory, shape, authority).catch(giveUp);
  const { inner, outer, zoneOf } = parts;
  const make = (role: string, { name, address }: Endpoint, flags: readonly string[]): ClusterProcess => {
    const others = [...layout.routers, ...layout.nodes].filter((other) => other.name !== name);
    const process = new ClusterProcess(name, address, directory, [
      ...[role, ...HTTP, ...certsFlags(authority), '--id', name, '--zone', zoneOf.get(name)!],
      ...(shape.cutsClients ? ['--advertise-client', outer.address(CLIENTS, name)] : []),
      ...others.flatMap((other) => ['--peer', `${other.name}=${inner.address(name, other.name)}`]),
      ...flags,
    ]);
    // Linux shares the processors among sessions: the one that carries all links must not have to share its part with the cluster.
    process.isDetached = true;
    return process;
  };
  const routers = layout.routers.map((router) => {
    const members = layout.members.map(({ name }) => outer.address(router.name, name));
    return make('router', router, [
      ...[
        '--topology',
        `etcd${authority === null ? '' : 's'}://${members.join(',')}`,
        '--initial-nodes',
        `${size}`,
      ],
      ...['--partitions', `${shape.partitions}`, '--replication-factor', `${size}`],
    ]);
  });
  const nodes = layout.nodes.map((node, at) => {
    const ways = layout.routers.map(({ name }) => inner.address(node.name, name));
    const how = at < size ? ways.flatMap((way) => ['--router', way]) : ['--join', urlOf(ways, authority)];
    return make('node', node, [...how, ...shape.nodeFlags]);
  });
  return new ProcessCluster({
    ...{ directory, routers, nodes: nodes.slice(0, size), spares: nodes.slice(size) },
    ...{ links: inner, zones: new Zones(parts), replicationFactor: size, keep: shape.keep, authority },
  });
}
