/**
 * The guard of one node or router: says who calls and whether that one may (table.ts), and follows the policy and the certificate's files.
 * INVARIANT: a hello's role and name count only if the verified certificate says the same.
 * INVARIANT: no user is let in before a topology is known: until then nobody knows who has been removed.
 */
import { join } from 'node:path';
import type { SecureContextOptions } from 'node:tls';
import { type Policy, policyIn, Rights, rolesNamed } from '../../common/access/index.ts';
import { RingkeepError } from '../../common/errors.ts';
import { PULSE_MS } from '../../common/limits.ts';
import type { Log } from '../../common/log.ts';
import { onPulse } from '../../common/pulse.ts';
import type { StoredAccess } from '../../common/topology.ts';
import { connectorWith, type Holder } from '../dial/index.ts';
import { type Caller, type Connector, describe, type Security, type Services } from '../protocol/index.ts';
import { type Arrival, type Guard, type Knock, memberKind } from '../server/index.ts';
import { AUDIT_WINDOW_MS, Audit } from './audit.ts';
import { OwnCertificate, type SecurityOptions } from './own-certificate.ts';
import { isUser, nameOf, protectServices } from './protected-services.ts';
import { Rates } from './rates.ts';
import { type SignedIn, SignIn, SignInRefused } from './sign-in.ts';
import { CALLS, type Rule } from './table.ts';
import type { House, Visit } from './visit.ts';

const ANYBODY: Caller = { kind: 'anybody', name: '' };
const LOOK_MS = 1_000;

function denied(text: string): RingkeepError {
  return new RingkeepError('PERMISSION_DENIED', text);
}

/** Returns the node or router that a connection is of; null: it is a user's. @throws RingkeepError UNAUTHENTICATED */
function memberOf({ certificate, trouble }: Arrival, { hello }: Knock, authorization: string): Caller | null {
  const [claimed, kind] = [memberKind(hello?.role), memberKind(certificate?.role)];
  if (claimed === null)
    return kind === null || authorization !== '' ? null : { kind, name: certificate!.name };
  if (certificate === null)
    throw new SignInRefused(
      trouble === '' ? `a ${claimed} must show its certificate` : `the caller's certificate ${trouble}`,
    );
  const name = (claimed === 'node' ? hello!.nodeId : hello!.router?.id) || certificate.name;
  if (kind === claimed && name === certificate.name) return { kind, name };
  throw new SignInRefused(
    `the caller's certificate is that of ${certificate.role} ${certificate.name}, not of the ${claimed} that it claims to be`,
  );
}

/** See the head of this file. */
export class ClusterGuard implements Guard, House {
  readonly audit: Audit;
  readonly rates = new Rates();
  readonly visits = new Set<Visit>();
  readonly signIn = new SignIn();
  /** How this process dials others. */
  readonly connector: Connector;
  readonly #certificate: OwnCertificate;
  readonly #allowsPlain: boolean;
  readonly #stopTimers: (() => void)[];
  #known: { readonly revision: number; readonly policy: Policy } | null = null;
  /** By the names of roles. */
  readonly #rights = new Map<string, Rights>();
  #plain = 0;

  /** Reads the files. @throws RingkeepError INVALID_ARGUMENT */
  constructor(options: SecurityOptions, self: Holder, directory: string | undefined, log: Log) {
    const { auditLog = directory && join(directory, 'audit.jsonl'), allowPlain = false } = options;
    this.#certificate = new OwnCertificate(options, self, log);
    this.#allowsPlain = allowPlain;
    this.audit = new Audit(auditLog, `${self.role} ${self.name}`, log);
    const context = () => this.#certificate.current.context;
    this.connector = connectorWith({ context, isMember: true, mayBePlain: allowPlain });
    this.#stopTimers = [
      onPulse(() => this.#look(), LOOK_MS / PULSE_MS),
      onPulse(() => this.audit.flush(), AUDIT_WINDOW_MS / PULSE_MS),
    ];
  }

  /** Idempotent. */
  close(): void {
    for (const stop of this.#stopTimers) stop();
    this.audit.close();
  }

  /** What is told of it. */
  figures(): Omit<Security, 'exposed'> {
    return {
      tls: this.#allowsPlain ? 'both' : 'on',
      expiresAt: this.#certificate.current.expiresAt,
      plainConnections: this.#plain,
    };
  }

  /** The policy that it goes by. @throws RingkeepError NOT_READY */
  get known(): { readonly revision: number; readonly policy: Policy } {
    if (this.#known !== null) return this.#known;
    const text = 'this process knows no topology yet, and so no users';
    throw new RingkeepError('NOT_READY', text, 'not_applied', { retryAfterMs: 100 });
  }

  /** Takes what a topology says of the policy, if that is news. */
  follow(access: StoredAccess | null | undefined): void {
    const revision = access?.revision ?? 0;
    if (this.#known !== null && revision <= this.#known.revision) return;
    this.#known = { revision, policy: policyIn(access) };
    this.#rights.clear();
    this.rates.set(this.#known.policy.rates);
    for (const visit of this.visits) visit.review();
  }

  #look(): void {
    this.#certificate.look();
    const now = Date.now();
    for (const visit of this.visits)
      if ((visit.user.expiresAt ?? Number.POSITIVE_INFINITY) <= now) visit.review();
  }

  rightsOf(user: SignedIn): Rights | null {
    const { policy } = this.known;
    const roles = user.expiresAt !== null && user.expiresAt <= Date.now() ? null : user.rolesIn(policy);
    if (roles === null) return null;
    const names = roles.join();
    if (!this.#rights.has(names)) this.#rights.set(names, new Rights(rolesNamed(policy, roles)));
    return this.#rights.get(names)!;
  }

  // ------------------------------------------------------------ for the server

  tls(): SecureContextOptions {
    return this.#certificate.current.options;
  }

  countPlain(change: 1 | -1): void {
    this.#plain += change;
  }

  handshakeFailed(host: string, reason: string): void {
    this.audit.refused({ user: undefined, host, call: 'handshake', code: 'TLS_FAILED', reason });
  }

  protect(services: Services): Services {
    return protectServices(services, this);
  }

  admit(knock: Knock): Caller | Promise<Caller> {
    let caller: Caller | undefined;
    const allowed = (found: Caller): Caller => {
      caller = found;
      this.#checkRule(knock.call, found);
      return found;
    };
    const refuse = (error: unknown): never => {
      // A probe that tries plain text first would fill the log.
      if (
        error instanceof RingkeepError &&
        error.code !== 'NOT_READY' &&
        ruleOf(knock.call)?.user !== 'nothing'
      ) {
        const user = error instanceof SignInRefused ? error.user : caller && nameOf(caller);
        const { call, arrival } = knock;
        this.audit.refused({
          user,
          host: arrival?.host ?? '',
          call,
          code: error.code,
          reason: describe(error),
        });
      }
      throw error;
    };
    try {
      const found = this.#identify(knock);
      return found instanceof Promise ? found.then(allowed).catch(refuse) : allowed(found);
    } catch (error) {
      return refuse(error);
    }
  }

  #identify(knock: Knock): Caller | Promise<Caller> {
    const { call, arrival, hello } = knock;
    if (arrival === undefined) throw new RingkeepError('UNAVAILABLE', 'the connection is gone');
    if (!arrival.isSecure) {
      if (this.#allowsPlain) return ANYBODY;
      const scheme = call.startsWith('GET ') ? 'https://' : 'ringkeeps://';
      throw new RingkeepError(
        'TLS_FAILED',
        `this port speaks TLS, not plain text: its URL begins with ${scheme}`,
      );
    }
    const authorization = hello?.auth.length
      ? Buffer.from(hello.auth).toString('latin1')
      : knock.authorization;
    const member = memberOf(arrival, knock, authorization);
    if (member !== null) return member;
    if (ruleOf(call)?.user === 'nothing') return ANYBODY;
    return this.signIn.user(this.known.policy, arrival, authorization);
  }

  #checkRule(call: string, caller: Caller): void {
    const rule = ruleOf(call);
    if (rule === undefined) throw denied(`nobody may call ${call}`);
    if (caller.kind === 'anybody') {
      // Whoever can speak plain text now must not leave a user behind for later, nor have the policy moved to an etcd of theirs.
      if (/Access$|MoveTopology$/.test(call))
        throw new RingkeepError('TLS_FAILED', 'users and rights are changed, and moved, only by TLS');
    } else if (!isUser(caller)) {
      if (!rule.members.some((kind) => kind === caller.kind))
        throw denied(`a ${caller.kind} may not call ${call}`);
    } else if (rule.user === 'never') throw denied(`only a ${rule.members.join(' or ')} may call ${call}`);
    else {
      // The policy may have changed while the password was checked.
      const rights = this.rightsOf(caller);
      if (rights === null) throw new SignInRefused('the credentials have just ended');
      if (rule.user === 'administer' && !rights.administers)
        throw denied(`no role of user ${caller.name} gives the right administer that ${call} needs`);
    }
  }
}

function ruleOf(call: string): Rule | undefined {
  return Object.hasOwn(CALLS, call) ? CALLS[call] : undefined;
}

/** Returns how a process is protected; undefined: it speaks plain text on loopback, of which nothing is told. */
export function securityOf(guard: ClusterGuard | null, exposed: boolean): Security | undefined {
  if (guard !== null) return { ...guard.figures(), exposed };
  return exposed ? { tls: 'off', exposed, expiresAt: 0, plainConnections: 0 } : undefined;
}
