/**
 * Verifies tokens (JWT). They identify clients without a certificate, or add variables to one. Keys and algorithms
 * are those that the realm pins. A token cannot choose them, and no key is fetched.
 */
import { createHash } from 'node:crypto';
import { createLocalJWKSet, decodeJwt, errors } from 'jose';
import type { JSONWebKeySet, JWK, JWTPayload, JWTVerifyGetKey } from 'jose';
import { verifiedClaims } from '../../../lib/tokens/index.ts';
import { FuturestoreError, limits } from '../../../protocol/index.ts';
import { claimOf, jwtAlgorithms, tokenNamer } from '../../../protocol/scopes/index.ts';
import type { Claims, JwtRealmDocument, TokenName } from '../../../protocol/scopes/index.ts';
import { segmentProblem } from './certificates.ts';
import { claimDepthMax, isDeeperThan, isEmailVerified, withoutUnverifiedEmail } from './claims.ts';

/** What a verified token says. */
export interface ProvenToken {
  readonly realm: string;
  readonly name: string;
  readonly claims: Claims;
  /** The claim `jti`. */
  readonly id: string | undefined;
  /** Milliseconds since 1970. 0 if the token does not say it: then it counts as older than anything. */
  readonly issuedAtMs: number;
  readonly expiresAtMs: number;
  /** Identifies the keys and settings that verified the token. If they change, the token must be verified again. */
  readonly verifiedWith: string;
}

export type TokenVerdict =
  | { readonly ok: true; readonly token: ProvenToken }
  | {
      readonly ok: false;
      readonly problem: string;
      readonly expired: boolean;
      /** The name in an expired token whose signature is valid. */
      readonly name?: string;
    };

const supportedAlgorithms: ReadonlySet<string> = new Set(jwtAlgorithms);

/** The clocks of issuers and servers may differ by this much. */
const skewSeconds = 30;
const keysMax = 64;
/** The last instant that a Date can hold. */
const instantMsMax = 8_640_000_000_000_000;
const printableAscii = /^[\x20-\x7e]+$/;

/** Verifies the tokens of one realm. */
export class TokenRealm {
  readonly realm: string;
  readonly issuer: string;
  readonly audience: string;
  /** The claim that identifies the principal, such as `sub` or `email`. Its value is called the subject. */
  readonly identity: string;
  readonly verifiedWith: string;
  readonly #algorithms: string[];
  readonly #keys: JWTVerifyGetKey;
  /** Maps a subject to a principal's name, by the realm's `jwt.names` settings. */
  readonly #nameOfSubject: (subject: string) => TokenName;
  readonly #requiresVerifiedEmail: boolean;

  /** Throws CONFIGURATION_INVALID. */
  constructor(realm: string, settings: JwtRealmDocument) {
    this.realm = realm;
    this.issuer = settings.issuer;
    this.audience = settings.audience;
    this.identity = settings.identity;
    this.#nameOfSubject = tokenNamer(settings);
    this.#requiresVerifiedEmail = settings.require_verified_email ?? false;
    const { algorithms } = settings;
    const unsupported = algorithms.find((algorithm) => !supportedAlgorithms.has(algorithm));
    if (unsupported !== undefined || algorithms.length === 0) {
      const all = jwtAlgorithms.join(' ');
      throw invalid(
        realm,
        `its token algorithms must be chosen from ${all}, not ${JSON.stringify(unsupported ?? [])}`,
      );
    }
    // Ed25519 is the newer name of EdDSA. Accept tokens with either.
    this.#algorithms = [...algorithms, ...(algorithms.includes('EdDSA') ? ['Ed25519'] : [])];
    this.#keys = parseKeys(realm, settings.keys);
    this.verifiedWith = createHash('sha256')
      .update(JSON.stringify([realm, settings]))
      .digest('base64');
  }

  /** Never rejects. The problem never contains the token. `wallMs`: milliseconds since 1970. */
  async verify(token: string, wallMs: number): Promise<TokenVerdict> {
    try {
      const payload = await verifiedClaims(token, this.#keys, {
        issuer: this.issuer,
        audience: this.audience,
        algorithms: this.#algorithms,
        requiredClaims: ['exp', 'iss', 'aud'],
        clockTolerance: skewSeconds,
        currentDate: new Date(wallMs),
      });
      return this.#verdictFromClaims(payload);
    } catch (error) {
      if (error instanceof errors.JWTExpired) {
        const problem = `the token expired at ${instantOf(error.payload.exp)}: get a new one`;
        const principal = this.#principalNameIn(error.payload);
        if ('problem' in principal) return { ok: false, problem, expired: true };
        return { ok: false, problem, expired: true, name: principal.name };
      }
      return refused(problemOf(error, this));
    }
  }

  /** A token without the claim `email_verified` passes, unless the realm requires that claim. */
  #trustsEmailIn(payload: JWTPayload): boolean {
    const isVerified = isEmailVerified(payload);
    if (isVerified === undefined) return !this.#requiresVerifiedEmail;
    return isVerified;
  }

  #principalNameIn(payload: JWTPayload): { readonly name: string } | { readonly problem: string } {
    const subject = claimOf(payload, this.identity);
    const claim = `token's claim ${this.identity}`;
    if (subject === undefined) return { problem: `the ${claim} is missing: realm ${this.realm} requires it` };
    if (typeof subject !== 'string') return { problem: `the ${claim} is not a string: it must be a name` };
    if (this.identity === 'email' && !this.#trustsEmailIn(payload))
      return {
        problem: "the token's email address is not verified (email_verified): verify it at the issuer",
      };
    const mapping = this.#nameOfSubject(subject);
    const remedy = `add it to jwt.names of realm ${this.realm}`;
    if ('problem' in mapping) {
      const why = mapping.problem === 'taken' ? 'is the name of another subject' : 'has no name';
      return { problem: `the ${claim} ${JSON.stringify(subject.slice(0, 40))} ${why}: ${remedy}` };
    }
    const invalidSegment = segmentProblem(claim, mapping.name);
    return invalidSegment === undefined ? mapping : { problem: `${invalidSegment.problem}; or ${remedy}` };
  }

  #verdictFromClaims(payload: JWTPayload): TokenVerdict {
    const principal = this.#principalNameIn(payload);
    if ('problem' in principal) return refused(principal.problem);
    const { name } = principal;
    const { exp, iat, jti } = payload;
    if (exp === undefined) return refused('the token has no exp claim: an expiry time is required');
    // The issue time is stored in the replicated log, so it must be a bounded integer. jose accepts any number.
    const issuedAtMs = iat === undefined ? 0 : Math.max(0, Math.floor(iat * 1000));
    if (Number.isNaN(issuedAtMs) || issuedAtMs > instantMsMax)
      return refused("the token's claim iat is not a valid time: it must be in seconds since 1970");
    if (jti !== undefined && !isTokenId(jti))
      return refused(
        `the token's claim jti must be 1 to ${limits.tokenIdBytesMax} printable ASCII characters, so that the token can be revoked`,
      );
    if (isDeeperThan(payload, claimDepthMax))
      return refused(
        `the token's claims are nested more than ${claimDepthMax} levels deep: have the issuer omit them`,
      );
    const token: ProvenToken = {
      realm: this.realm,
      name,
      id: jti,
      issuedAtMs,
      // `verify` accepts a token for `skewSeconds` after `exp`, so it stays valid for that long.
      expiresAtMs: Math.min(Math.floor((exp + skewSeconds) * 1000), instantMsMax),
      claims: withoutUnverifiedEmail(payload),
      verifiedWith: this.verifiedWith,
    };
    return { ok: true, token };
  }
}

const invalid = (realm: string, problem: string, cause?: unknown): FuturestoreError =>
  new FuturestoreError('CONFIGURATION_INVALID', `realm ${realm}: ${problem}`, { cause });

const refused = (problem: string): TokenVerdict => ({ ok: false, problem, expired: false });

/** jose types `jti` as a string, but does not check that. */
const isTokenId = (jti: unknown): boolean =>
  typeof jti === 'string' && jti.length <= limits.tokenIdBytesMax && printableAscii.test(jti);

const instantOf = (seconds: unknown): string => {
  const date = new Date(typeof seconds === 'number' ? seconds * 1000 : Number.NaN);
  return Number.isNaN(date.getTime()) ? 'an unknown time' : date.toISOString();
};

/** The library's messages may quote the token, so only their claims and reasons are used. */
const problemOf = (error: unknown, { issuer, audience, realm }: TokenRealm): string => {
  const realmLabel = `realm ${realm}`;
  if (error instanceof errors.JWTClaimValidationFailed) {
    const claim = `the token's claim ${error.claim}`;
    if (error.reason === 'missing') return `${claim} is missing: ${realmLabel} requires it`;
    if (error.reason === 'invalid') return `${claim} is not a valid time: it must be in seconds since 1970`;
    if (error.claim === 'nbf')
      return `${claim} says that it is not valid before ${instantOf(error.payload.nbf)}: check the clocks`;
    const expectation = `${realmLabel} expects issuer ${issuer} and audience ${audience}`;
    return `${claim} is wrong: ${expectation}`;
  }
  if (error instanceof errors.JOSEAlgNotAllowed)
    return `the token's algorithm is not allowed in ${realmLabel}: check the realm's jwt.algorithms`;
  if (error instanceof errors.JWKSNoMatchingKey)
    return `the token names a key (kid) that ${realmLabel} does not have: add the issuer's current keys to jwt.keys`;
  if (error instanceof errors.JWSSignatureVerificationFailed)
    return `the token was not signed by a key of ${realmLabel}: get a new token, or check the realm's jwt.keys`;
  // jose throws its own errors for problems with a token. Any other error comes from a key, which it parses on first use.
  if (!(error instanceof errors.JOSEError))
    return `the key of ${realmLabel} for this token is damaged or too short: fix the realm's keys`;
  return 'the token cannot be verified as a JWT: get a new one from its issuer';
};

const parseKeys = (realm: string, text: string): JWTVerifyGetKey => {
  let json: unknown;
  try {
    json = JSON.parse(text);
  } catch (error) {
    throw invalid(realm, 'its keys are not valid JSON: provide a JWKS, {"keys": [...]}', error);
  }
  const list: unknown = typeof json === 'object' && json !== null && 'keys' in json ? json.keys : undefined;
  if (!Array.isArray(list) || list.length === 0 || list.length > keysMax)
    throw invalid(realm, `its keys must be a JWKS, {"keys": [...]}, with 1 to ${keysMax} keys`);
  for (const [index, key] of list.entries()) checkKey(realm, index, key);
  const { keys } = json as JSONWebKeySet;
  try {
    return createLocalJWKSet({ keys: keys.map((key) => withoutEdDsaAlg(key)) });
  } catch (error) {
    throw invalid(realm, 'its keys cannot be used as a JWKS', error);
  }
};

/** Removes `alg` from an EdDSA key, so that it matches tokens with either name, EdDSA or Ed25519. The curve identifies the algorithm. */
const withoutEdDsaAlg = (key: JWK): JWK => {
  if (key.alg !== 'EdDSA' && key.alg !== 'Ed25519') return key;
  const { alg: _either, ...rest } = key;
  return rest;
};

const checkKey = (realm: string, index: number, key: unknown): void => {
  if (typeof key !== 'object' || key === null || !('kty' in key))
    throw invalid(realm, `keys[${index}] is not a key: it needs a kty`);
  const isSymmetricKey = key.kty === 'oct' || 'k' in key;
  const isPrivateKey = 'd' in key;
  if (isSymmetricKey || isPrivateKey)
    throw invalid(
      realm,
      `keys[${index}] is a secret key: generate a new key pair, and provide only the public key`,
    );
};

/** Used to find the realm that has to verify the token. Nothing in it can be trusted yet. */
export const tokenIssuer = (
  token: string,
): { readonly issuer: string; readonly audiences: readonly string[] } | undefined => {
  if (token.length > limits.tokenBytesMax) return undefined;
  try {
    const { iss, aud } = decodeJwt(token);
    if (typeof iss !== 'string') return undefined;
    return { issuer: iss, audiences: [aud ?? []].flat() };
  } catch {
    return undefined;
  }
};
