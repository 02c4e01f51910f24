/**
 * Reads the claims of a token, for the servers and the console alike.
 *
 * A claim is missing, has values, or has an unexpected form. The last must never be taken for the first, because a deny may depend on a
 * value that could not be read.
 */
import { isList, isObject } from '../../lib/values/index.ts';
import type { VariableSource } from './variable-sources.ts';

export type Claims = Readonly<Record<string, unknown>>;
export type ClaimSource = Extract<VariableSource, { readonly kind: 'claim' | 'list' }>;

/** Stands for a claim whose path leads into something that has no members, such as `groups.name` if `groups` is a string. */
const deadEnd = Symbol('dead end');

/**
 * The claim with exactly this name, or else the one at this path. A member's name can itself contain dots:
 *
 *     realm_access.roles        { "realm_access": { "roles": ["ops"] } }
 *     kubernetes.io.namespace   { "kubernetes.io": { "namespace": "shop" } }
 */
export const claimOf = (claims: unknown, path: string): unknown => {
  if (claims === undefined || claims === null) return undefined;
  if (typeof claims !== 'object') return deadEnd;
  const member = (name: string): unknown =>
    Object.hasOwn(claims, name) ? (claims as Claims)[name] : undefined;
  if (Object.hasOwn(claims, path)) return member(path);
  // A list's members are its indexes. Some issuers send an empty map as an empty list.
  let isDeadEnd = isList(claims) && claims.length > 0 && !/^\d+(\.|$)/.test(path);
  for (let dot = path.indexOf('.'); dot >= 0; dot = path.indexOf('.', dot + 1)) {
    const found = claimOf(member(path.slice(0, dot)), path.slice(dot + 1));
    if (found === deadEnd) isDeadEnd = true;
    else if (found !== undefined) return found;
  }
  return isDeadEnd ? deadEnd : undefined;
};

/** Whether the name may lead into a nested claim. The dots in the host of a URL, such as Auth0's `https://example.com/roles`, do not. */
export const mayBePath = (name: string): boolean => name.replace(/^https?:\/\/[^/]*\//, '').includes('.');

/** Undefined for half a surrogate pair, which cannot be sent or stored, and for a number that has lost digits in parsing. */
const textOf = (value: unknown): string | undefined => {
  if (typeof value === 'string') return /\p{Surrogate}/u.test(value) ? undefined : value;
  if (typeof value === 'number')
    return Math.abs(value) <= Number.MAX_SAFE_INTEGER ? String(value) : undefined;
  return typeof value === 'boolean' ? String(value) : undefined;
};

/** The items of a claim that is read as a list. Some issuers send a single group without brackets, and Zitadel sends roles as a map's keys. */
const itemsOf = (value: unknown): readonly unknown[] => {
  if (isList(value)) return value;
  const isSet =
    isObject(value) && Object.values(value).every((one) => typeof one === 'boolean' || isObject(one));
  return isSet ? Object.keys(value).filter((key) => value[key] !== false) : [value];
};

/** The values of a claim that is read as a list: none if it is missing or null. Undefined if it has an unexpected form. */
export const listValuesOf = (value: unknown): readonly string[] | undefined => {
  const texts = itemsOf(value)
    .filter((item) => item !== undefined && item !== null)
    .map(textOf);
  return texts.every((text) => text !== undefined) ? texts : undefined;
};

/** The values of a variable, of which `claim:` has at most one. Undefined if the claim has an unexpected form. */
export const claimValues = (claims: Claims, { kind, name }: ClaimSource): readonly string[] | undefined => {
  const value = claimOf(claims, name);
  if (kind === 'claim' && (isList(value) || isObject(value))) return undefined;
  const values = listValuesOf(value);
  return values && [...new Set(values)];
};

/** Whether the issuer has replaced the claim by a reference, as Entra does with more than 200 groups. */
export const isOmittedClaim = (claims: Claims | undefined, name: string): boolean => {
  const references = claims?.['_claim_names'];
  const omitted = isObject(references) ? Object.keys(references) : [];
  // In tokens that travel in a URL, Entra marks omitted groups with `hasgroups` instead.
  if (textOf(claims?.['hasgroups']) === 'true') omitted.push('groups');
  return (
    omitted.some((one) => name === one || name.startsWith(`${one}.`)) && claimOf(claims, name) === undefined
  );
};

/** A token's claims as the store keeps them with an author. Releases before 0.6 read only `claims` and `lists`. */
export interface RecordedClaims {
  readonly claims: Readonly<Record<string, string>>;
  /** The claims that are lists. Absent if an author was stored without them. */
  readonly lists?: Readonly<Record<string, readonly string[]>>;
  /** All other claims, such as maps. Absent without a token, or if an author was stored without them. */
  readonly otherClaims?: Claims;
}

export const recordedClaims = (token: Claims | undefined): RecordedClaims => {
  const claims: [string, string][] = [];
  const lists: [string, readonly string[]][] = [];
  const others: [string, unknown][] = [];
  for (const [name, value] of Object.entries(token ?? {})) {
    const text = textOf(value);
    const list = isList(value) ? listValuesOf(value) : undefined;
    if (text !== undefined) claims.push([name, text]);
    else if (list !== undefined) lists.push([name, list]);
    else others.push([name, value]);
  }
  return {
    claims: Object.fromEntries(claims),
    lists: Object.fromEntries(lists),
    ...(token && { otherClaims: Object.fromEntries(others) }),
  };
};

/** Like `claimValues`, but also undefined if the record may lack the claim although the token had it. */
export const recordedValues = (
  { claims, lists, otherClaims }: RecordedClaims,
  source: ClaimSource,
): readonly string[] | undefined => {
  if (source.kind === 'list' && lists === undefined) return undefined;
  const token = { ...claims, ...lists, ...otherClaims };
  // Every token has an issuer.
  const lacksMaps = otherClaims === undefined && Object.hasOwn(claims, 'iss');
  if (lacksMaps && mayBePath(source.name) && !Object.hasOwn(token, source.name)) return undefined;
  return isOmittedClaim(token, source.name) ? undefined : claimValues(token, source);
};
