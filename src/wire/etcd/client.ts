/**
 * Calls to an etcd of several members. One member is asked until it fails; then all are asked at once, and the first that can read is the
 * next. So a member that is cut off costs one time limit, wherever it stands in the list.
 * INVARIANT: a call that may have reached etcd is not repeated here, unless etcd has refused its token.
 */
import { setTimeout as delay } from 'node:timers/promises';
import { RingkeepError } from '../../common/errors.ts';
import { type EtcdTls, Member } from './member.ts';
import type { MethodName } from './methods.ts';
import {
  type KeyValue,
  prefixRange,
  range,
  type Transaction,
  type TransactionResult,
} from './transactions.ts';
import type { EtcdUrl } from './url.ts';

/** How etcd lets this process in. */
export interface EtcdCredentials {
  /** Asked for every new connection, so that renewed files are taken up. With it, TLS is spoken whatever the URL says. */
  readonly tls?: (isSecureUrl: boolean) => EtcdTls | null;
  readonly user?: { readonly name: string; readonly password: string };
}

interface TxnResponse {
  readonly header: { readonly revision: number };
  readonly succeeded: boolean;
  readonly responses: readonly { readonly range: { readonly kvs: readonly KeyValue[] } | null }[];
}

/** etcd hashes a password slowly, on purpose. */
const LOGIN_MS = 3_000;
/** A new connection takes several round trips, where a call takes one. */
const CONNECT_MS = 2_000;
const WATCH_RETRY_MS = 250;
const PROBE_RETRY_MS = 50;
/** Its codes do not tell these from other refusals. */
const STALE_TOKEN = /invalid auth token|revision (of auth store|in header) is old|user name is empty/;

/** A client. All calls reject with RingkeepError: INVALID_ARGUMENT where etcd says no, DISK_FULL, UNAVAILABLE, CLOSED. */
export class EtcdClient {
  readonly url: EtcdUrl;
  readonly #access: EtcdCredentials;
  readonly #members = new Set<Member>();
  #member: Promise<Member> | null = null;
  #token: Promise<string> | null = null;
  #isClosed = false;

  constructor(url: EtcdUrl, access: EtcdCredentials = {}) {
    this.url = url;
    this.#access = access;
  }

  async txn(transaction: Transaction, timeoutMs: number): Promise<TransactionResult> {
    const { header, succeeded, responses } = await this.#call<TxnResponse>('txn', transaction, timeoutMs);
    return {
      succeeded,
      revision: header.revision,
      found: responses.flatMap((each) => each.range?.kvs ?? []),
    };
  }

  /** Makes a lease; resolves with its time to live, s, which etcd may have made longer. */
  async grant(id: number, seconds: number, timeoutMs: number): Promise<number> {
    return (await this.#call<{ ttl: number }>('grant', { id, ttl: seconds }, timeoutMs)).ttl;
  }

  /** Renews a lease; resolves with its time to live, s, or with 0 if it is over. */
  async keepAlive(id: number, timeoutMs: number): Promise<number> {
    return Math.max(0, (await this.#call<{ ttl: number }>('keepAlive', { id }, timeoutMs)).ttl);
  }

  /** Ends a lease and its keys. */
  async revoke(id: number, timeoutMs: number): Promise<void> {
    await this.#call('revoke', { id }, timeoutMs);
  }

  /**
   * Tells that keys below `folder` may have changed, also after every gap, until the function that it returns is called. A watch at
   * a member that is cut off is silent until another call finds that out.
   */
  watch(prefix: string, onChange: () => void): () => void {
    let isCancelled = false;
    let cancel = (): void => {};
    const scheduleRetry = (): void => {
      if (!isCancelled && !this.#isClosed) setTimeout(() => void open(), WATCH_RETRY_MS).unref();
    };
    const open = async (): Promise<void> => {
      try {
        const member = await this.#selectMember(LOGIN_MS);
        const token = await this.#login(member);
        if (!this.#members.has(member)) return scheduleRetry();
        if (!isCancelled)
          cancel = member.watch({ create: prefixRange(prefix) }, token, onChange, scheduleRetry);
      } catch {
        scheduleRetry();
      }
    };
    void open();
    return () => {
      isCancelled = true;
      cancel();
    };
  }

  /** Ends all calls. */
  close(): void {
    this.#isClosed = true;
    for (const member of this.#members) this.#drop(member);
  }

  async #call<Response>(name: MethodName, request: object, timeoutMs: number): Promise<Response> {
    const selection = this.#selectMember(timeoutMs);
    const member = await selection;
    const send = async (token: string): Promise<Response> => {
      if (!this.#members.has(member))
        throw new RingkeepError('UNAVAILABLE', `the request to etcd at ${member.address} was abandoned`);
      return member.call<Response>(name, request, token, Date.now() + timeoutMs);
    };
    try {
      const login = this.#login(member);
      return await send(await login).catch(async (error: RingkeepError) => {
        if (this.#access.user === undefined || !STALE_TOKEN.test(error.message)) throw error;
        if (this.#token === login) this.#token = null;
        return send(await this.#login(member));
      });
    } catch (error) {
      if ((error as RingkeepError).code === 'UNAVAILABLE' && this.#member === selection) {
        this.#member = null;
        this.#drop(member);
      }
      throw error;
    }
  }

  #selectMember(timeoutMs: number): Promise<Member> {
    if (this.#isClosed) return Promise.reject(new RingkeepError('CLOSED', 'the client of etcd is closed'));
    this.#member ??= this.#probeMembers(timeoutMs).catch((error: unknown) => {
      this.#member = null;
      throw error;
    });
    return this.#member;
  }

  /** A refusal is an answer too: the call itself will tell of it. */
  async #probeMembers(timeoutMs: number): Promise<Member> {
    const tls = this.#access.tls?.(this.url.isSecure) ?? (this.url.isSecure ? {} : null);
    const members = this.url.members.map((address) => new Member(address, tls));
    const probe = { success: [range(`${this.url.prefix}/`)] };
    const deadline = Date.now() + Math.max(CONNECT_MS, timeoutMs);
    const pending = new Set(members);
    const probeMember = async (member: Member): Promise<Member> => {
      try {
        await member.call('txn', probe, '', deadline);
      } catch (error) {
        if ((error as RingkeepError).code !== 'UNAVAILABLE') return member;
        pending.delete(member);
        // While one is waited for that may be cut off, the others may have elected a leader.
        if (pending.size > 0) await delay(PROBE_RETRY_MS);
        if (pending.size === 0 || !this.#members.has(member) || Date.now() >= deadline) throw error;
        return probeMember(member);
      }
      return member;
    };
    for (const member of members) this.#members.add(member);
    const attempts = members.map(probeMember);
    const first = await Promise.any(attempts).catch(
      ({ errors }: AggregateError) => errors as RingkeepError[],
    );
    pending.clear();
    for (const member of members) if (member !== first) this.#drop(member);
    if (first instanceof Member) return first;
    const reasons = first.map(({ message }) => message.replace('UNAVAILABLE: ', ''));
    throw new RingkeepError('UNAVAILABLE', reasons.join('; '));
  }

  #drop(member: Member): void {
    this.#members.delete(member);
    member.close();
  }

  /** Resolves with the token; it is empty without a user, and where etcd asks for none. */
  #login(member: Member): Promise<string> {
    const { user } = this.#access;
    if (user === undefined || !this.#members.has(member)) return Promise.resolve('');
    this.#token ??= member.call<{ token: string }>('authenticate', user, '', Date.now() + LOGIN_MS).then(
      ({ token }) => token,
      (error: RingkeepError) => {
        if (error.message.includes('authentication is not enabled')) return '';
        this.#token = null;
        throw error;
      },
    );
    return this.#token;
  }
}
