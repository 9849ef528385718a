/**
 * Verifies the JSON Web Tokens of identity providers: their issuer, signature and period of validity.
 * claims.ts checks the other claims.
 * INVARIANT: a token's issuer selects one of the configured providers. The token controls nothing else:
 * neither the allowed algorithms nor the source of the keys.
 */
import { type Provider, unknownSettings } from '../../access/policy/index.ts';
import { RingkeepError } from '../../common/errors.ts';
import { type Claims, identify } from './claims.ts';
import { ProviderKeys } from './provider-keys.ts';

/** The identity in a successfully verified token of an identity provider. */
export interface VerifiedToken {
  readonly provider: Provider;
  readonly user: string;
  readonly groups: readonly string[];
  readonly claims: Claims;
  /** The token's expiry in ms since 1970, including the allowed clock skew. */
  readonly expiresAt: number;
}

/** Google documents that its tokens name either this issuer, or the same without `https://`. */
const GOOGLE_ISSUER = 'https://accounts.google.com';

function unauthenticated(reason: string): RingkeepError {
  return new RingkeepError('UNAUTHENTICATED', reason);
}

function errorOf(
  { name, algorithms, keys }: Provider,
  error: Error & { code?: string; claim?: string },
): RingkeepError {
  switch (error.code) {
    case 'ERR_JOSE_ALG_NOT_ALLOWED':
      return unauthenticated(
        `the token's algorithm is not allowed: provider ${name} signs with ${algorithms.join(', ')}`,
      );
    case 'ERR_JWT_EXPIRED':
      return unauthenticated('the token has expired');
    case 'ERR_JWT_CLAIM_VALIDATION_FAILED':
      if (error.claim === 'nbf')
        return unauthenticated('the token is not valid yet: check the system clocks');
      return unauthenticated(`the token's claim ${error.claim} is missing or wrong`);
    case 'ERR_JWS_SIGNATURE_VERIFICATION_FAILED':
      return unauthenticated("the token's signature is wrong");
    case 'ERR_JWKS_NO_MATCHING_KEY':
      return unauthenticated(
        `provider ${name} has no key for the token's key id and algorithm` +
          (keys === undefined ? '' : ': if its keys have changed, store them again with --jwks-file'),
      );
    case 'ERR_JWKS_MULTIPLE_MATCHING_KEYS':
      return unauthenticated(`the token does not say which key of provider ${name} has signed it`);
    default:
      return error instanceof RingkeepError ? error : unauthenticated('the token is malformed');
  }
}

/**
 * Returns the provider of a token's issuer.
 * @throws RingkeepError UNAUTHENTICATED if there is none, or if this build cannot enforce its settings
 */
function providerOf(providers: readonly Provider[], issuer: unknown): Provider {
  const withIssuer = (...issuers: unknown[]) => providers.find((known) => issuers.includes(known.issuer));
  const provider =
    withIssuer(issuer) ?? (issuer === 'accounts.google.com' ? withIssuer(GOOGLE_ISSUER) : undefined);
  if (provider === undefined) {
    const similar = typeof issuer === 'string' && withIssuer(`${issuer}/`, issuer.replace(/\/$/, ''));
    const hint = similar
      ? `: the issuer of provider ${similar.name} differs from it by a trailing slash`
      : '';
    throw unauthenticated(`the token's issuer is not a provider of this cluster${hint}`);
  }
  // An unknown setting may be a restriction, so ignoring it could let in a user whom it is meant to keep out.
  const unknown = unknownSettings(provider);
  if (unknown.length > 0)
    throw unauthenticated(
      `this server is too old to check ${unknown.join(', ')} of provider ${provider.name}: upgrade it`,
    );
  return provider;
}

/** Verifies JSON Web Tokens, and caches the providers' keys. */
export class JwtVerifier {
  readonly #keys = new ProviderKeys();

  /**
   * Verifies a token. Rejects with RingkeepError UNAUTHENTICATED, or with UNAVAILABLE if the provider's keys
   * cannot be fetched.
   */
  async verify(providers: readonly Provider[], token: string): Promise<VerifiedToken> {
    const jose = await import('jose');
    let issuer: unknown;
    try {
      issuer = jose.decodeJwt(token).iss;
    } catch {
      throw unauthenticated('the token was not issued by this cluster and is not a JSON Web Token');
    }
    const provider = providerOf(providers, issuer);
    const { algorithms, clockSkewSeconds } = provider;
    const checks = { algorithms: [...algorithms], clockTolerance: clockSkewSeconds, requiredClaims: ['exp'] };
    const { payload: claims, protectedHeader } = await jose
      .jwtVerify(token, this.#keys.of(jose, provider), checks)
      .catch((error: Error) => Promise.reject(errorOf(provider, error)));
    const expiresAt = (claims.exp! + clockSkewSeconds) * 1_000;
    return { provider, claims, expiresAt, ...identify(provider, protectedHeader.typ, claims) };
  }
}
