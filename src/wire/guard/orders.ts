/**
 * `Admin/Access` at a router: answers questions about the policy, and makes the next one of an order. That is stored if nobody has stored another
 * meanwhile, else made again; then all processes are told, so that the caller knows where it holds.
 * INVARIANT: the caller's right is checked against the very policy that the change is made from.
 */
import {
  type Change,
  type Changed,
  changed,
  explain,
  type Identity,
  named,
  type Order,
  parseOrder,
  Rights,
  rolesNamed,
  shownPolicy,
} from '../../common/access/index.ts';
import { RingkeepError } from '../../common/errors.ts';
import type { StoredAccess } from '../../common/topology.ts';
import type { Peer } from '../protocol/index.ts';
import { Bucket, keptIn } from './buckets.ts';
import type { ClusterGuard } from './guard.ts';
import { actorOf, audited, denial, isUser } from './protected-services.ts';
import { ORDERS } from './table.ts';
import { newToken } from './tokens.ts';

/** What it needs of its router. */
export interface PolicyStore {
  /** Resolves with null once it is durable, or with a later one than `basedOn`. */
  store(access: StoredAccess, basedOn: number): Promise<StoredAccess | null>;
  /** Has this router go by it. */
  take(access: StoredAccess): void;
  /** Tells all other processes; resolves with the names of those that have not confirmed it. */
  spread(access: StoredAccess): Promise<string[]>;
}

type Question = Order<'show' | 'whoami' | 'can'>;

const CALL = 'Admin/Access';
const ATTEMPTS = 8;
/** Changes by a user who does not administer: each is a write to the topology store, and a message to every process. */
const OWN_CHANGES = { burst: 20, perSecond: 1 };

function invalid(text: string): RingkeepError {
  return new RingkeepError('INVALID_ARGUMENT', text);
}

/** See the head of this file. */
export class AccessOrders {
  readonly #guard: ClusterGuard;
  readonly #store: PolicyStore;
  readonly #budgets = new Map<string, Bucket>();
  /** Changes are stored one after the other, so that those of one router are not in each other's way. */
  #last: Promise<unknown> = Promise.resolve();

  constructor(guard: ClusterGuard, store: PolicyStore) {
    this.#guard = guard;
    this.#store = store;
  }

  /** Takes and answers JSON. Rejects with RingkeepError. */
  async answer(peer: Peer, json: string): Promise<string> {
    const order = parseOrder(json);
    const administers = this.#check(peer, order);
    if (order.order === 'show' || order.order === 'whoami' || order.order === 'can')
      return JSON.stringify(this.#tell(peer, order));
    if (!administers) this.#charge(peer.caller!.name);
    const [change, token] = await this.#prepare(peer, order);
    const shown = { ...order, password: undefined, ...(token && { id: token.id }) };
    const storing = this.#last.then(() => this.#commit(peer, order, change));
    this.#last = storing.catch(() => {});
    const access = await audited(this.#guard.audit, actorOf(peer, CALL), shown, storing);
    const answer: Changed = {
      revision: access.revision,
      behind: await this.#store.spread(access),
      ...(token && { token }),
    };
    return JSON.stringify(answer);
  }

  /** Returns whether the caller administers the cluster. @throws RingkeepError PERMISSION_DENIED */
  #check(peer: Peer, order: Order): boolean {
    const { caller } = peer;
    if (!isUser(caller)) return true;
    const rights = this.#guard.rightsOf(caller);
    if (rights?.administers) return true;
    const need = ORDERS[order.order];
    const whom = 'user' in order ? order.user : 'name' in order ? order.name : caller.name;
    const isOwn = rights !== null && need !== undefined && whom === caller.name;
    if (isOwn && (need !== 'password' || caller.by === 'password')) return false;
    const text = isOwn
      ? `${order.order} needs the password of user ${caller.name}`
      : `no role of user ${caller.name} gives the right administer that ${order.order} needs`;
    throw denial(this.#guard.audit, actorOf(peer, CALL), text);
  }

  #charge(user: string): void {
    const now = performance.now();
    const budget = keptIn(
      this.#budgets,
      user,
      () => new Bucket(OWN_CHANGES.perSecond, OWN_CHANGES.burst, now),
    );
    const retryAfterMs = Math.ceil(budget.waitMs(1, now));
    if (retryAfterMs > 0)
      throw new RingkeepError('RATE_LIMITED', `user ${user} logs in too often`, 'not_applied', {
        retryAfterMs,
      });
    budget.take(1, now);
  }

  #tell({ caller }: Peer, order: Question): object {
    const { policy, revision } = this.#guard.known;
    if (order.order === 'show') return shownPolicy(policy, revision);
    const own = isUser(caller) ? caller.rolesIn(policy)! : ['admin'];
    if (order.order === 'whoami') {
      const { by = 'certificate', expiresAt = null } = isUser(caller) ? caller : {};
      return {
        user: isUser(caller) ? caller.name : `router ${caller!.name}`,
        by,
        roles: own,
        expiresAt,
      } satisfies Identity;
    }
    // The groups of a provider's user are known only from a token.
    const roles =
      isUser(caller) && caller.name === order.user ? own : named(policy.users, 'user', order.user).roles;
    return explain(new Rights(rolesNamed(policy, roles)), order.operation, order.keyspace, order.key);
  }

  /** Makes the secrets of an order, and their hashes. */
  async #prepare({ caller }: Peer, order: Exclude<Order, Question>): Promise<[Change, Changed['token']?]> {
    switch (order.order) {
      case 'addUser':
      case 'setPassword':
        return [
          { ...order, password: order.password && (await this.#guard.signIn.passwords.hash(order.password)) },
        ];
      case 'logout':
        if (!isUser(caller) || caller.tokenId === undefined)
          throw invalid('logout ends a token of this cluster; the caller has shown none');
        return [{ order: 'revokeToken', id: caller.tokenId }];
      case 'login':
      case 'createToken': {
        const isLogin = order.order === 'login';
        if (isLogin && (!isUser(caller) || caller.by !== 'password'))
          throw invalid('login takes a user name and a password');
        const { id, secret, hash } = newToken();
        const createdAt = Date.now();
        const expiresAt = order.ttlMs === null ? null : createdAt + order.ttlMs;
        const { user, note } = isLogin ? { user: caller!.name, note: '' } : order;
        return [
          { order: 'addToken', token: { id, user, hash, createdAt, expiresAt, isLogin, note } },
          { id, secret, expiresAt },
        ];
      }
      default:
        return [order];
    }
  }

  async #commit(peer: Peer, order: Order, change: Change): Promise<StoredAccess> {
    for (let attempt = 0; attempt < ATTEMPTS; attempt++) {
      this.#check(peer, order);
      const { policy, revision } = this.#guard.known;
      const now = Date.now();
      const next = {
        revision: Math.max(revision + 1, now),
        policy: JSON.stringify(changed(policy, change, now)),
      };
      const later = await this.#store.store(next, revision);
      this.#store.take(later ?? next);
      if (later === null) return next;
    }
    throw new RingkeepError('OVERLOADED', 'others change the policy all the time', 'not_applied', {
      retryAfterMs: 200,
    });
  }
}
