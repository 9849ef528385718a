/**
 * The guard of one node or router: says who calls and whether that one may (rules.ts), and follows the policy and the certificate's files.
 * INVARIANT: a hello's role and name count only if the verified certificate says the same.
 * INVARIANT: no user is let in before a topology is known: until then nobody knows who has been removed.
 */
import { join } from 'node:path';
import type { SecureContextOptions } from 'node:tls';
import { type Policy, parsePolicy, Rights, rolesNamed } from '../../common/access/index.ts';
import { RingkeepError } from '../../common/errors.ts';
import { SLOW_TICK_MS } from '../../common/limits.ts';
import type { Log } from '../../common/log.ts';
import { onSlowTick } from '../../common/slow-tick.ts';
import type { StoredAccess } from '../../common/topology.ts';
import { type CertificateIdentity, createConnector } from '../dial/index.ts';
import {
  type Caller,
  type Connector,
  messageWithoutCode,
  type Security,
  type Services,
} from '../protocol/index.ts';
import { type AuthRequest, type ConnectionInfo, type Guard, memberKind } from '../server/index.ts';
import { AUDIT_WINDOW_MS, AuditLog } from './audit.ts';
import { type AuthenticatedUser, AuthenticationError, Authenticator } from './authenticator.ts';
import type { AuthContext, AuthorizedStream } from './authorized-stream.ts';
import { OwnCertificate, type SecurityOptions } from './own-certificate.ts';
import { auditName, isUser, protectServices } from './protected-services.ts';
import { RateLimits } from './rates.ts';
import { CALLS, type CallRule } from './rules.ts';

const ANONYMOUS: Caller = { kind: 'anonymous', name: '' };
const POLL_MS = 1_000;

function permissionDenied(text: string): RingkeepError {
  return new RingkeepError('PERMISSION_DENIED', text);
}

/** Returns the node or router that a connection is of; null: it is a user's. @throws RingkeepError UNAUTHENTICATED */
function identifyMember(
  { certificate, certificateError }: ConnectionInfo,
  { hello }: AuthRequest,
  authorization: string,
): Caller | null {
  const [claimed, kind] = [memberKind(hello?.role), memberKind(certificate?.role)];
  if (claimed === null)
    return kind === null || authorization !== '' ? null : { kind, name: certificate!.name };
  if (certificate === null)
    throw new AuthenticationError(
      certificateError === ''
        ? `a ${claimed} must present its certificate`
        : `the caller's certificate ${certificateError}`,
    );
  const name = (claimed === 'node' ? hello!.nodeId : hello!.router?.id) || certificate.name;
  if (kind === claimed && name === certificate.name) return { kind, name };
  throw new AuthenticationError(
    `the caller's certificate is that of ${certificate.role} ${certificate.name}, not of the ${claimed} that it claims to be`,
  );
}

/** See the head of this file. */
export class ClusterGuard implements Guard, AuthContext {
  readonly audit: AuditLog;
  readonly rates = new RateLimits();
  readonly streams = new Set<AuthorizedStream>();
  readonly authenticator = new Authenticator();
  /** How this process dials others. */
  readonly connector: Connector;
  readonly #certificate: OwnCertificate;
  readonly #allowsPlain: boolean;
  readonly #stopTimers: (() => void)[];
  #currentPolicy: { readonly revision: number; readonly policy: Policy } | null = null;
  /** By the names of roles. */
  readonly #rights = new Map<string, Rights>();
  #plainConnections = 0;

  /** Reads the files. @throws RingkeepError INVALID_ARGUMENT */
  constructor(options: SecurityOptions, self: CertificateIdentity, directory: string | undefined, log: Log) {
    const { auditLog = directory && join(directory, 'audit.jsonl'), allowPlain = false } = options;
    this.#certificate = new OwnCertificate(options, self, log);
    this.#allowsPlain = allowPlain;
    this.audit = new AuditLog(auditLog, `${self.role} ${self.name}`, log);
    const context = () => this.#certificate.current.context;
    this.connector = createConnector({ context, isMember: true, allowPlainFallback: allowPlain });
    this.#stopTimers = [
      onSlowTick(() => this.#poll(), POLL_MS / SLOW_TICK_MS),
      onSlowTick(() => this.audit.flush(), AUDIT_WINDOW_MS / SLOW_TICK_MS),
    ];
  }

  /** Idempotent. */
  close(): void {
    for (const stop of this.#stopTimers) stop();
    this.audit.close();
  }

  /** What is told of it. */
  stats(): Omit<Security, 'exposed'> {
    return {
      tls: this.#allowsPlain ? 'both' : 'on',
      expiresAt: this.#certificate.current.expiresAt,
      plainConnections: this.#plainConnections,
    };
  }

  /** The policy that it goes by. @throws RingkeepError NOT_READY */
  get currentPolicy(): { readonly revision: number; readonly policy: Policy } {
    if (this.#currentPolicy !== null) return this.#currentPolicy;
    const text = 'this process has no topology yet, so it cannot authenticate users';
    throw new RingkeepError('NOT_READY', text, 'not_applied', { retryAfterMs: 100 });
  }

  /** Takes what a topology says of the policy, if that is news. */
  applyPolicy(access: StoredAccess | null | undefined): void {
    const revision = access?.revision ?? 0;
    if (this.#currentPolicy !== null && revision <= this.#currentPolicy.revision) return;
    this.#currentPolicy = { revision, policy: parsePolicy(access) };
    this.#rights.clear();
    this.rates.set(this.#currentPolicy.policy.rates);
    for (const stream of this.streams) stream.reauthorize();
  }

  #poll(): void {
    this.#certificate.reload();
    const now = Date.now();
    for (const stream of this.streams)
      if ((stream.user.expiresAt ?? Number.POSITIVE_INFINITY) <= now) stream.reauthorize();
  }

  rightsOf(user: AuthenticatedUser): Rights | null {
    const { policy } = this.currentPolicy;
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
    this.#plainConnections += change;
  }

  handshakeFailed(host: string, reason: string): void {
    this.audit.recordRefusal({ user: undefined, host, call: 'handshake', code: 'TLS_FAILED', reason });
  }

  protect(services: Services): Services {
    return protectServices(services, this);
  }

  admit(request: AuthRequest): Caller | Promise<Caller> {
    let caller: Caller | undefined;
    const authorize = (identified: Caller): Caller => {
      caller = identified;
      this.#checkRule(request.call, identified);
      return identified;
    };
    const refuse = (error: unknown): never => {
      // A probe that tries plain text first would fill the log.
      if (
        error instanceof RingkeepError &&
        error.code !== 'NOT_READY' &&
        ruleOf(request.call)?.user !== 'none'
      ) {
        const user = error instanceof AuthenticationError ? error.user : caller && auditName(caller);
        const { call, connection } = request;
        this.audit.recordRefusal({
          user,
          host: connection?.host ?? '',
          call,
          code: error.code,
          reason: messageWithoutCode(error),
        });
      }
      throw error;
    };
    try {
      const identified = this.#identify(request);
      return identified instanceof Promise ? identified.then(authorize).catch(refuse) : authorize(identified);
    } catch (error) {
      return refuse(error);
    }
  }

  #identify(request: AuthRequest): Caller | Promise<Caller> {
    const { call, connection, hello } = request;
    if (connection === undefined) throw new RingkeepError('UNAVAILABLE', 'the connection is gone');
    if (!connection.isSecure) {
      if (this.#allowsPlain) return ANONYMOUS;
      const scheme = call.startsWith('GET ') ? 'https://' : 'ringkeeps://';
      throw new RingkeepError(
        'TLS_FAILED',
        `this port speaks TLS, not plain text: its URL begins with ${scheme}`,
      );
    }
    const authorization = hello?.auth.length
      ? Buffer.from(hello.auth).toString('latin1')
      : request.authorization;
    const member = identifyMember(connection, request, authorization);
    if (member !== null) return member;
    if (ruleOf(call)?.user === 'none') return ANONYMOUS;
    return this.authenticator.authenticate(this.currentPolicy.policy, connection, authorization);
  }

  #checkRule(call: string, caller: Caller): void {
    const rule = ruleOf(call);
    if (rule === undefined) throw permissionDenied(`nobody may call ${call}`);
    if (caller.kind === 'anonymous') {
      // Whoever can speak plain text now must not leave a user behind for later, nor have the policy moved to an etcd of theirs.
      if (/Access$|MoveTopology$/.test(call))
        throw new RingkeepError('TLS_FAILED', 'changing or moving users and rights requires TLS');
    } else if (!isUser(caller)) {
      if (!rule.members.some((kind) => kind === caller.kind))
        throw permissionDenied(`a ${caller.kind} may not call ${call}`);
    } else if (rule.user === 'never')
      throw permissionDenied(`only a ${rule.members.join(' or ')} may call ${call}`);
    else {
      // The policy may have changed while the password was checked.
      const rights = this.rightsOf(caller);
      if (rights === null) throw new AuthenticationError('the credentials expired or were revoked');
      if (rule.user === 'administer' && !rights.isAdmin)
        throw permissionDenied(
          `no role of user ${caller.name} gives the right administer that ${call} needs`,
        );
    }
  }
}

function ruleOf(call: string): CallRule | undefined {
  return Object.hasOwn(CALLS, call) ? CALLS[call] : undefined;
}

/** Returns how a process is protected; undefined: it speaks plain text on loopback, of which nothing is told. */
export function securityStatus(guard: ClusterGuard | null, exposed: boolean): Security | undefined {
  if (guard !== null) return { ...guard.stats(), exposed };
  return exposed ? { tls: 'off', exposed, expiresAt: 0, plainConnections: 0 } : undefined;
}
