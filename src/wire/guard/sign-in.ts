/**
 * Who a user is, by password, token or certificate, and whether that still holds under a later policy.
 * INVARIANT: no refusal repeats what was shown: a name may be a password that was typed into the wrong field.
 */
import { isDeepStrictEqual } from 'node:util';
import type { Identity, Policy, User } from '../../common/access/index.ts';
import { RingkeepError } from '../../common/errors.ts';
import { AUTHORIZATION_BYTES_MAX } from '../../common/limits.ts';
import type { Caller } from '../protocol/index.ts';
import type { Arrival } from '../server/index.ts';
import { Passwords } from './passwords.ts';
import { Providers } from './providers.ts';
import { findToken, isOwnToken } from './tokens.ts';

/** A user who has signed in. */
export interface SignedIn extends Caller, Pick<Identity, 'by' | 'expiresAt'> {
  readonly kind: 'user';
  readonly tokenId?: string;
  /** Returns the user's roles; null: what was signed in with does not count any more. */
  rolesIn(policy: Policy): readonly string[] | null;
}

/** A failed attempt at a user who exists; the audit log says at whom. */
export class SignInRefused extends RingkeepError {
  readonly user: string | undefined;

  constructor(why: string, user?: User) {
    super('UNAUTHENTICATED', why);
    this.user = user?.name;
  }
}

const userIn = ({ users }: Policy, name: string): User | undefined =>
  users.find((user) => user.name === name);

function byToken(policy: Policy, secret: string): SignedIn {
  const token = findToken(policy.tokens, secret);
  if (token === undefined)
    throw new SignInRefused('the token is not known: it is wrong, was revoked or has run out');
  const { id, user: name, expiresAt } = token;
  if (expiresAt !== null && expiresAt <= Date.now())
    throw new SignInRefused('the token has run out', userIn(policy, name));
  const rolesIn = (later: Policy) =>
    later.tokens.some((one) => one.id === id) ? userIn(later, name)!.roles : null;
  return { kind: 'user', name, by: 'token', expiresAt, tokenId: id, rolesIn };
}

function byCertificate(policy: Policy, { certificate, trouble }: Arrival): SignedIn {
  if (trouble !== '') throw new SignInRefused(`the caller's certificate ${trouble}`);
  if (certificate === null)
    throw new SignInRefused('this cluster needs a token, a password or a certificate');
  const { role, name, expiresAt } = certificate;
  if (role !== 'user')
    throw new SignInRefused(`the caller's certificate is that of ${role} ${name}, not of a user`);
  if (userIn(policy, name) === undefined)
    throw new SignInRefused(`the certificate's user ${name} is not known here`);
  if (expiresAt <= Date.now()) throw new SignInRefused("the caller's certificate has run out");
  return {
    kind: 'user',
    name,
    by: 'certificate',
    expiresAt,
    rolesIn: (later) => userIn(later, name)?.roles ?? null,
  };
}

/** Signs users in at one process. */
export class SignIn {
  readonly passwords = new Passwords();
  readonly #providers = new Providers();

  /** A password or token counts before a certificate. Throws or rejects with RingkeepError. */
  user(policy: Policy, arrival: Arrival, authorization: string): SignedIn | Promise<SignedIn> {
    if (authorization === '') return byCertificate(policy, arrival);
    if (authorization.length > AUTHORIZATION_BYTES_MAX)
      throw new SignInRefused(`credentials have at most ${AUTHORIZATION_BYTES_MAX} bytes`);
    const [, scheme, secret] = /^(bearer|basic) +(\S+)$/i.exec(authorization) ?? [];
    if (secret === undefined) throw new SignInRefused('credentials are `Bearer TOKEN` or `Basic BASE64`');
    if (scheme!.toLowerCase() === 'basic') return this.#byPassword(policy, arrival.host, secret);
    return isOwnToken(secret) ? byToken(policy, secret) : this.#byProvider(policy, secret);
  }

  async #byPassword(policy: Policy, host: string, encoded: string): Promise<SignedIn> {
    const [, name = '', password = ''] =
      /^([^:]*):(.*)$/s.exec(Buffer.from(encoded, 'base64').toString()) ?? [];
    const user = userIn(policy, name);
    const hash = user?.password ?? null;
    if (!(await this.passwords.check(host, name, password, hash)))
      throw new SignInRefused('the user name or the password is wrong', user);
    const rolesIn = (later: Policy) => {
      const now = userIn(later, name);
      return now?.password === hash ? now.roles : null;
    };
    return { kind: 'user', name, by: 'password', expiresAt: null, rolesIn };
  }

  async #byProvider(policy: Policy, token: string): Promise<SignedIn> {
    const { provider, user: name, groups, expiresAt } = await this.#providers.verify(policy.providers, token);
    const rolesIn = (later: Policy) => {
      const now = later.providers.find((one) =>
        isDeepStrictEqual({ ...one, groups: [] }, { ...provider, groups: [] }),
      );
      if (now === undefined) return null;
      const ofGroups = now.groups.filter(({ group }) => groups.includes(group)).map(({ role }) => role);
      return [...new Set([...ofGroups, ...(userIn(later, name)?.roles ?? [])])];
    };
    return { kind: 'user', name, by: 'provider', expiresAt, rolesIn };
  }
}
