/** The claims of a verified token, as far as policies can use them. */
import { claimOf, claimValues, isOmittedClaim, parseVariableSource } from '../../../protocol/scopes/index.ts';
import type { Claims, ClaimSource, RealmDocument } from '../../../protocol/scopes/index.ts';

/** Claims are stored as JSON with the author of a run, and encoding much deeper ones would overflow the stack. */
export const claimDepthMax = 32;

export const isDeeperThan = (value: unknown, depth: number): boolean =>
  typeof value === 'object' &&
  value !== null &&
  (depth === 0 || Object.values(value).some((member) => isDeeperThan(member, depth - 1)));

/** Reads `email_verified`, which some issuers send as a string. Undefined if the token lacks it. */
export const isEmailVerified = ({ email_verified: flag }: Claims): boolean | undefined =>
  flag === undefined ? undefined : flag === true || flag === 'true';

/** A user can enter any address, so an unverified one must not select a policy. */
export const withoutUnverifiedEmail = (claims: Claims): Claims => {
  const { email: _unverified, ...others } = claims;
  return isEmailVerified(claims) === false ? others : claims;
};

const sourceProblem = (claims: Claims, source: ClaimSource): string | undefined => {
  const { kind, name } = source;
  if (isOmittedClaim(claims, name))
    return `the issuer omitted the claim ${name}, which is too long: have it send only the values that this application needs`;
  if (claimValues(claims, source) !== undefined) return undefined;
  if (kind === 'claim' && Array.isArray(claimOf(claims, name)))
    return `the token's claim ${name} is a list: in the realm's vars, read it with list: instead of claim:`;
  const expected = kind === 'claim' ? 'a single value' : 'a list of values';
  return `the token's claim ${name} is not ${expected}: correct the realm's vars, or the issuer`;
};

/** Why a variable of the realm cannot be read from these claims. Treating it as missing could skip a deny rule. */
export const claimsProblem = ({ vars = {} }: RealmDocument, claims: Claims): string | undefined => {
  for (const text of Object.values(vars)) {
    const source = parseVariableSource(text);
    if (source?.kind !== 'claim' && source?.kind !== 'list') continue;
    const problem = sourceProblem(claims, source);
    if (problem !== undefined) return problem;
  }
  return undefined;
};
