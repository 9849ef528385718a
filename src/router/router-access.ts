/** The calls about users and rights at a router of a secure cluster: the way of a new policy to the controller, and from there to everybody. */
import { RingkeepError } from '../common/errors.ts';
import type { NodeRecord, StoredAccess } from '../common/topology.ts';
import { AccessOrders, type ClusterGuard } from '../wire/guard/index.ts';
import type { AdminHandler, Peer } from '../wire/protocol/index.ts';
import { type AdminSources, atController, ORDER_MS } from './router-admin.ts';

/** What the calls work with, beside that of the others. */
export interface AccessSources extends AdminSources {
  addressOf(process: Pick<NodeRecord, 'id' | 'address'>): string;
  /** Has this router go by a policy. */
  take(access: StoredAccess): void;
}

/** Who has not confirmed a policy by then is named to the caller. */
const TELL_MS = 1_500;

function given(access: StoredAccess | null): StoredAccess {
  if (access === null) throw new RingkeepError('INVALID_ARGUMENT', 'the policy is missing');
  return access;
}

/** Returns the handlers. */
export function routerAccess(
  guard: ClusterGuard,
  sources: AccessSources,
): Required<Pick<AdminHandler, 'access' | 'storeAccess' | 'tellAccess'>> {
  const { connector, hello, take } = sources;
  const store = (peer: Peer | null, access: StoredAccess, basedOn: number) =>
    atController(
      sources,
      peer,
      (shell) => shell.storeAccess(access, basedOn),
      async (at) => (await connector.storeAccess(at, hello(), { access, basedOn }, ORDER_MS)).later,
    );
  const spread = async (access: StoredAccess): Promise<string[]> => {
    const own = sources.own().id;
    const all = [...(sources.topology()?.nodes ?? []), ...sources.routers().filter(({ id }) => id !== own)];
    const told = await Promise.allSettled(
      all.map((one) =>
        connector.tellAccess(sources.addressOf(one), { ...hello(), expectedNode: one.id }, access, TELL_MS),
      ),
    );
    return all.filter((_, at) => told[at]!.status === 'rejected').map(({ id }) => id);
  };
  const orders = new AccessOrders(guard, {
    store: (access, basedOn) => store(null, access, basedOn),
    take,
    spread,
  });
  return {
    access: async (peer, order) => ({ answer: await orders.answer(peer, order) }),
    storeAccess: async (peer, { access, basedOn }) => ({ later: await store(peer, given(access), basedOn) }),
    tellAccess: async (_peer, access) => {
      take(given(access));
      return {};
    },
  };
}
