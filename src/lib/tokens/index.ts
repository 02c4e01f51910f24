/** Verifies tokens (JWT) against a key set, for the servers and the console alike. Fetches no keys. */
import { errors, jwtVerify } from 'jose';
import type { JWTPayload, JWTVerifyGetKey, JWTVerifyOptions } from 'jose';

/**
 * Returns the token's claims, or throws jose's error. If several keys of the set fit the token, any of them may have signed it: issuers
 * publish a key twice or without a `kid`, and a rotation appends a set that repeats the old key.
 */
export const verifiedClaims = async (
  token: string,
  keys: JWTVerifyGetKey,
  options: JWTVerifyOptions,
): Promise<JWTPayload> => {
  try {
    return (await jwtVerify(token, keys, options)).payload;
  } catch (error) {
    if (!(error instanceof errors.JWKSMultipleMatchingKeys)) throw error;
    // Stays if none of the keys can be parsed, because jose skips such keys.
    let keyError: unknown = new Error('none of the keys that fit the token can be used');
    for await (const key of error) {
      try {
        return (await jwtVerify(token, key, options)).payload;
      } catch (failure) {
        const isAboutKey =
          failure instanceof errors.JWSSignatureVerificationFailed || !(failure instanceof errors.JOSEError);
        if (!isAboutKey) throw failure;
        keyError = failure;
      }
    }
    throw keyError;
  }
};
