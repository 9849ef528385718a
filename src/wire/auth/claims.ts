/**
 * Interprets a JSON Web Token whose signature has been verified: checks its type, audience and required
 * claims, and finds its user and groups.
 * INVARIANT: an email address that the provider has not verified names no user, is no group and meets no
 * requirement, unless the provider has the setting `allowUnverifiedEmail`.
 */
import { EMAIL_CLAIM, type Provider } from '../../access/policy/index.ts';
import { RingkeepError } from '../../common/errors.ts';

/** The payload of a token. */
export type Claims = Readonly<Record<string, unknown>>;

/** Claims whose value is one string of names that are separated by spaces (RFC 8693, section 4.2). */
const SCOPE_CLAIMS = ['scope', 'scp'];
/** The values of a flag that mean yes. Google, Amazon Cognito and Entra ID write strings in some tokens. */
const TRUE_VALUES: readonly unknown[] = [true, 'true', '1'];
/** The member of the claim `events` that marks a token of OpenID Connect Back-Channel Logout. */
const LOGOUT_EVENT = 'http://schemas.openid.net/event/backchannel-logout';

function refuse(reason: string): never {
  throw new RingkeepError('UNAUTHENTICATED', reason);
}

const isRecord = (value: unknown): value is Claims =>
  typeof value === 'object' && value !== null && !Array.isArray(value);

/**
 * Returns the claim at a path whose steps are separated by dots, or undefined. A step may itself contain
 * dots, as in `kubernetes.io.namespace`. If several claims fit, the one with the longest first step wins.
 */
function findClaim(claims: Claims, path: string): unknown {
  if (Object.hasOwn(claims, path)) return claims[path];
  for (let dot = path.lastIndexOf('.'); dot > 0; dot = path.lastIndexOf('.', dot - 1)) {
    const step = path.slice(0, dot);
    const inner = Object.hasOwn(claims, step) ? claims[step] : undefined;
    const found = isRecord(inner) ? findClaim(inner, path.slice(dot + 1)) : undefined;
    if (found !== undefined) return found;
  }
  return undefined;
}

/** Returns whether `value`, which is a value of the claim `name`, is an unverified email address. */
function isUnverifiedEmail(claims: Claims, name: string, value: string): boolean {
  const isOwnAddress = typeof claims.email === 'string' && claims.email.toLowerCase() === value.toLowerCase();
  // Microsoft Entra ID has the claim `xms_edov` instead of `email_verified`.
  let verified = isOwnAddress ? (claims.email_verified ?? claims.xms_edov) : undefined;
  if (EMAIL_CLAIM.test(name)) verified = findClaim(claims, `${name}_verified`) ?? verified ?? false;
  return verified !== undefined && !TRUE_VALUES.includes(verified);
}

/**
 * Returns the values of a claim as strings: the items of a list, the words of a scope, or a single value.
 * @throws RingkeepError UNAUTHENTICATED if a value is an unverified email address
 */
function valuesOf(provider: Provider, claims: Claims, name: string): string[] {
  const claim = findClaim(claims, name);
  const words = typeof claim === 'string' && SCOPE_CLAIMS.includes(name) ? claim.split(' ') : [];
  const values = [claim, words]
    .flat()
    .filter((value) => ['string', 'number', 'boolean'].includes(typeof value))
    .map(String);
  if (!provider.allowUnverifiedEmail && values.some((value) => isUnverifiedEmail(claims, name, value)))
    refuse(
      `the token's claim ${name} is an email address that provider ${provider.name} has not marked as ` +
        'verified: verify the address with the provider',
    );
  return values;
}

/** Normalizes a `typ` header, a media type that may omit `application/` (RFC 7515, section 4.1.9). */
const normalizeType = (type: string): string => type.toLowerCase().replace(/^application\//, '');

function checkType({ name, tokenTypes }: Provider, header: unknown, claims: Claims): void {
  if (isRecord(claims.events) && LOGOUT_EVENT in claims.events)
    refuse('the token is a logout token: send an access token or an ID token');
  const type = normalizeType(String(header ?? 'JWT'));
  if (tokenTypes !== undefined) {
    if (!tokenTypes.map(normalizeType).includes(type))
      refuse(`the token's typ header is not ${tokenTypes.join(' or ')}, which provider ${name} requires`);
  } else if (type.endsWith('+jwt') && type !== 'at+jwt')
    // A type of the form NAME+jwt declares a special purpose (RFC 8725, section 3.11).
    refuse("the token's typ header marks it for another purpose: send an access token or an ID token");
}

function checkAudience(provider: Provider, claims: Claims): void {
  const { audience, audienceClaim = 'aud' } = provider;
  if (valuesOf(provider, claims, audienceClaim).includes(audience)) return;
  const reason = `the token's audience is not ${audience}`;
  if (findClaim(claims, audienceClaim) !== undefined) refuse(reason);
  const hint = claims.client_id === audience ? '; set the provider with --audience-claim client_id' : '';
  refuse(`${reason}: the token has no claim ${audienceClaim}${hint}`);
}

function checkRequiredClaims(provider: Provider, claims: Claims): void {
  const { name, requiredClaims = [] } = provider;
  for (const claim of new Set(requiredClaims.map((required) => required.claim))) {
    const values = valuesOf(provider, claims, claim);
    if (!requiredClaims.some((required) => required.claim === claim && values.includes(required.value)))
      refuse(`the token's claim ${claim} does not have a value that provider ${name} requires`);
  }
}

/**
 * Checks a token's `typ` header and claims against the provider's settings, and returns the token's user, as
 * `PROVIDER:NAME`, and groups.
 * @throws RingkeepError UNAUTHENTICATED
 */
export function identify(
  provider: Provider,
  type: unknown,
  claims: Claims,
): { user: string; groups: readonly string[] } {
  checkType(provider, type, claims);
  checkAudience(provider, claims);
  checkRequiredClaims(provider, claims);
  const { name, userClaim, groupsClaim } = provider;
  const [user = ''] = valuesOf(provider, claims, userClaim);
  if (findClaim(claims, userClaim) !== user || !/^\P{Cc}{1,255}$/u.test(user))
    refuse(`the token's claim ${userClaim} is missing or wrong`);
  return { user: `${name}:${user}`, groups: valuesOf(provider, claims, groupsClaim) };
}

/** Says why the groups in a token give its user no role. */
export function explainUnmappedGroups({ name, groups, groupsClaim }: Provider, claims: Claims): string {
  if (groups.length === 0) return `provider ${name} maps no groups to roles`;
  const claim = findClaim(claims, groupsClaim);
  if (isRecord(claim)) return `the token's claim ${groupsClaim} is an object, not a list of groups`;
  if (claim !== undefined) return `no group in the token's claim ${groupsClaim} is mapped to a role`;
  // Microsoft Entra ID replaces a long list of groups by a reference to its API.
  if (findClaim(claims, `_claim_names.${groupsClaim}`) !== undefined || claims.hasgroups === true)
    return `the provider omitted the claim ${groupsClaim}, because the user has too many groups`;
  return `the token has no claim ${groupsClaim}`;
}
