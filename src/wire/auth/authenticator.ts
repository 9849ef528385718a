/**
 * Authenticates users by password, token or certificate, and determines whether their credentials remain
 * valid under a later policy.
 * INVARIANT: no error message repeats the presented credentials, because a user name may be a password that
 * was typed into the wrong field.
 */
import { isDeepStrictEqual } from 'node:util';
import {
  findRevocation,
  type Identity,
  type Policy,
  removedAt,
  type User,
} from '../../access/policy/index.ts';
import { RingkeepError } from '../../common/errors.ts';
import { AUTHORIZATION_BYTES_MAX } from '../../common/limits.ts';
import type { Caller } from '../protocol/index.ts';
import type { ConnectionInfo } from '../server/index.ts';
import { explainUnmappedGroups } from './claims.ts';
import { PasswordHasher } from './passwords.ts';
import { JwtVerifier } from './providers.ts';
import { findToken, isOwnToken } from './tokens.ts';

/** A user whose credentials have been verified. */
export interface AuthenticatedUser extends Caller, Pick<Identity, 'by' | 'expiresAt'> {
  readonly kind: 'user';
  readonly tokenId?: string;
  /**
   * Returns the user's roles under `policy`, or null if the credentials that the user presented are no longer
   * valid.
   */
  rolesIn(policy: Policy): readonly string[] | null;
}

/**
 * A failed authentication. If the credentials name a user that exists, `user` holds that name for the audit
 * log.
 */
export class AuthenticationError extends RingkeepError {
  readonly user: string | undefined;

  constructor(reason: string, user?: Pick<User, 'name'>) {
    super('UNAUTHENTICATED', reason);
    this.user = user?.name;
  }
}

const findUser = ({ users }: Policy, name: string): User | undefined =>
  users.find((user) => user.name === name);

/** Returns whether a credential that names its user only by name was issued to an earlier user with that name. */
function predatesRemoval(policy: Policy, name: string, issuedAt: number): boolean {
  const time = removedAt(policy, 'user', name);
  return time > 0 && issuedAt <= time;
}

const removalText = (policy: Policy, name: string): string =>
  new Date(removedAt(policy, 'user', name)).toISOString();

function authenticateToken(policy: Policy, secret: string): AuthenticatedUser {
  const token = findToken(policy.tokens, secret);
  if (token === undefined)
    throw new AuthenticationError('the token is not known: it is wrong, was revoked or has expired');
  const { id, user: name, expiresAt } = token;
  if (expiresAt !== null && expiresAt <= Date.now())
    throw new AuthenticationError('the token has expired', findUser(policy, name));
  const rolesIn = (latest: Policy) =>
    latest.tokens.some((one) => one.id === id) ? findUser(latest, name)!.roles : null;
  return { kind: 'user', name, by: 'token', expiresAt, tokenId: id, rolesIn };
}

function authenticateCertificate(
  policy: Policy,
  { certificate, certificateError }: ConnectionInfo,
): AuthenticatedUser {
  if (certificateError !== '') throw new AuthenticationError(`the caller's certificate ${certificateError}`);
  if (certificate === null)
    throw new AuthenticationError('this cluster needs a token, a password or a certificate');
  const { role, name, issuedAt, expiresAt, fingerprint } = certificate;
  if (role !== 'user')
    throw new AuthenticationError(`the caller's certificate is that of ${role} ${name}, not of a user`);
  if (findUser(policy, name) === undefined)
    throw new AuthenticationError(`the certificate's user ${name} is not known here`);
  if (expiresAt <= Date.now()) throw new AuthenticationError("the caller's certificate has expired");
  if (predatesRemoval(policy, name, issuedAt))
    throw new AuthenticationError(
      `the certificate dates from before the removal of user ${name} at ${removalText(policy, name)}: ` +
        `issue a new one, as with \`ringkeep certs user ${name} --force\``,
    );
  return {
    kind: 'user',
    name,
    by: 'certificate',
    expiresAt,
    rolesIn: (latest) =>
      findRevocation(latest, fingerprint) || predatesRemoval(latest, name, issuedAt)
        ? null
        : (findUser(latest, name)?.roles ?? null),
  };
}

/** Authenticates the users of one process. */
export class Authenticator {
  readonly passwords = new PasswordHasher();
  readonly #jwtVerifier = new JwtVerifier();

  /**
   * Authenticates a user. A password or token takes precedence over a certificate. `forwardedHost` is the address of a
   * gateway's HTTP client. Throws or rejects with RingkeepError.
   */
  authenticate(
    policy: Policy,
    connection: ConnectionInfo,
    authorization: string,
    forwardedHost: string | null = null,
  ): AuthenticatedUser | Promise<AuthenticatedUser> {
    if (authorization === '') return authenticateCertificate(policy, connection);
    if (authorization.length > AUTHORIZATION_BYTES_MAX)
      throw new AuthenticationError(`credentials may have at most ${AUTHORIZATION_BYTES_MAX} bytes`);
    const [, scheme, secret] = /^(bearer|basic) +(\S+)$/i.exec(authorization) ?? [];
    if (secret === undefined)
      throw new AuthenticationError('credentials must be `Bearer TOKEN` or `Basic BASE64`');
    if (scheme!.toLowerCase() === 'basic')
      return this.#authenticatePassword(
        policy,
        forwardedHost ?? connection.host,
        secret,
        forwardedHost !== null,
      );
    return isOwnToken(secret) ? authenticateToken(policy, secret) : this.#authenticateJwt(policy, secret);
  }

  async #authenticatePassword(
    policy: Policy,
    host: string,
    encoded: string,
    isForwarded: boolean,
  ): Promise<AuthenticatedUser> {
    const [, name = '', password = ''] =
      /^([^:]*):(.*)$/s.exec(Buffer.from(encoded, 'base64').toString()) ?? [];
    const user = findUser(policy, name);
    const hash = user?.password ?? null;
    if (!(await this.passwords.check(host, name, password, hash, isForwarded)))
      throw new AuthenticationError('the user name or the password is wrong', user);
    const rolesIn = (latest: Policy) => {
      const current = findUser(latest, name);
      return current?.password === hash ? current.roles : null;
    };
    return { kind: 'user', name, by: 'password', expiresAt: null, rolesIn };
  }

  async #authenticateJwt(policy: Policy, token: string): Promise<AuthenticatedUser> {
    const verified = await this.#jwtVerifier.verify(policy.providers, token);
    const { provider, user: name, groups, expiresAt } = verified;
    // The claim counts whole seconds, and a token from just after a removal must work.
    const { iat } = verified.claims;
    const issuedAt = typeof iat === 'number' ? iat * 1_000 + 999 : Number.POSITIVE_INFINITY;
    const rolesIn = (latest: Policy) => {
      const current = latest.providers.find((one) =>
        isDeepStrictEqual({ ...one, groups: [] }, { ...provider, groups: [] }),
      );
      if (current === undefined) return null;
      const ofGroups = current.groups.filter(({ group }) => groups.includes(group)).map(({ role }) => role);
      const user = predatesRemoval(latest, name, issuedAt) ? undefined : findUser(latest, name);
      // A valid token does not show that its holder belongs here: some providers issue tokens to anybody.
      if (ofGroups.length === 0 && user === undefined && !current.allowUnknownUsers) return null;
      return [...new Set([...ofGroups, ...(user?.roles ?? [])])];
    };
    const isRefused = rolesIn(policy) === null;
    if (isRefused && findUser(policy, name) !== undefined)
      throw new AuthenticationError(
        `the token dates from before the removal of user ${name} at ${removalText(policy, name)}: ` +
          'get a new one from the identity provider',
        { name },
      );
    if (isRefused)
      throw new RingkeepError(
        'PERMISSION_DENIED',
        `no role of user ${name} allows a login: ${explainUnmappedGroups(provider, verified.claims)}. ` +
          'An administrator must add the user, or give one of their groups a role',
      );
    return { kind: 'user', name, by: 'provider', expiresAt, rolesIn };
  }
}
