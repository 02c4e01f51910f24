/**
 * The author of a plan run or a schedule. The servers act for the author long after the connection has closed, so the store keeps the
 * author's identity with the future. Clients can neither set nor read it.
 *
 * An `Author` is the identity as it was recorded, with the raw attributes of its certificate or token. A `Principal` is derived from it
 * under the current policies, whose realms map attributes to variables (`vars`). A binding gives policies to the principals whose variables
 * match its `where`. A `Scope` is the resulting set of permissions.
 */
import { canonicalJson } from './canonical-json.ts';
import type { BindingDocument, PolicyDocument } from './document.ts';
import { compilePolicies } from './policies.ts';
import type { Credential } from './revocations.ts';
import type { Policies, Principal, Scope } from './scope.ts';
import { recordedValues, type RecordedClaims } from './token-claims.ts';
import { parseVariableSource } from './variable-sources.ts';

export interface Author {
  readonly realm: string;
  readonly name: string;
  /**
   * All claims of the token and extensions of the certificate, not only today's variables: later policies may use others. Absent if the
   * author was stored without them.
   */
  readonly attributes?: RecordedClaims & {
    /** By OID. */
    readonly extensions: Readonly<Record<string, string>>;
  };
  /** What revocations are compared with. Absent unless `keepsCredential` holds for the write, or if a server before 0.6 accepted it. */
  readonly credential?: Pick<Credential, 'certificate' | 'token'>;
}

const keysWithCredential: readonly RegExp[] = [/^plans\/[^/]+\/runs\/[^/]+$/, /^schedules\/[^/]+$/];

const keysWithAuthor: readonly RegExp[] = [
  ...keysWithCredential,
  // One person's answer to an approval. The author's roles decide whether the answer is valid.
  /^plans\/[^/]+\/runs\/[^/]+\/approvals\/[^/]+\/[^/]+\/[^/]+$/,
  // A published plan, and a request to start it.
  /^plans\/[^/]+\/published$/,
  /^plans\/[^/]+\/requests\/[^/]+\/[^/]+\/[^/]+$/,
  // Reruns have the permissions of the user who wrote their settings.
  /^reruns\/settings$/,
  // The record of a Puppet run. Only inputs that its author may read can cause a rerun.
  /^nodes\/[^/]+\/runs\/[^/]+$/,
];

/** Whether the store keeps the author of this key's value. */
export const keepsAuthor = (key: string): boolean => {
  for (const pattern of keysWithAuthor) if (pattern.test(key)) return true;
  return false;
};

/**
 * Whether the author of this key's value includes the credential: for runs and schedules. Published plans and the settings of reruns serve
 * other people and are rarely written again, so they must outlast the replacement of a certificate.
 */
export const keepsCredential = (key: string): boolean =>
  keysWithCredential.some((pattern) => pattern.test(key));

export const encodeAuthor = (author: Author): string => canonicalJson(author);

/** `text` comes from `encodeAuthor`. */
export const decodeAuthor = (text: string): Author => JSON.parse(text) as Author;

const ownProperty = <T>(values: Readonly<Record<string, T>> = {}, key: string): T | undefined =>
  Object.hasOwn(values, key) ? values[key] : undefined;

/** The author with the variables of these policies. For example, `vars: { team: 'claim:department' }` sets `team` to that claim. */
export const principalOf = ({ document }: Policies, { realm, name, attributes }: Author): Principal => {
  if (attributes === undefined) return { realm, name };
  const variables: [string, string][] = [];
  const lists: [string, readonly string[]][] = [];
  for (const [variable, sourceText] of Object.entries(document.realms[realm]?.vars ?? {})) {
    const source = parseVariableSource(sourceText);
    if (source === undefined || source.kind === 'name') continue;
    if (source.kind === 'list') {
      // Keep only the values that a binding tests, because the principal goes into the log with each write of a run.
      const testedValues = new Set(document.bindings.map(({ where }) => ownProperty(where, variable)));
      const values = recordedValues(attributes, source) ?? [];
      lists.push([variable, values.filter((item) => testedValues.has(item))]);
      continue;
    }
    const value =
      source.kind === 'extension'
        ? ownProperty(attributes.extensions, source.oid)
        : recordedValues(attributes, source)?.[0];
    if (value !== undefined) variables.push([variable, value]);
  }
  return {
    realm,
    name,
    ...(variables.length > 0 && { variables: Object.fromEntries(variables) }),
    ...(lists.length > 0 && { lists: Object.fromEntries(lists) }),
  };
};

/** The variables of the author's realm whose values were not stored, or whose claims have an unexpected form. */
const unknownVariablesOf = ({ document }: Policies, { realm, attributes }: Author): readonly string[] =>
  Object.entries(document.realms[realm]?.vars ?? {}).flatMap(([variable, sourceText]) => {
    const source = parseVariableSource(sourceText);
    if (source === undefined || source.kind === 'name') return [];
    if (attributes === undefined) return [variable];
    return source.kind === 'extension' || recordedValues(attributes, source) !== undefined ? [] : [variable];
  });

export const hasUnknownVariables = (policies: Policies, author: Author): boolean =>
  unknownVariablesOf(policies, author).length > 0;

/** What the author may do. A binding that depends on an unknown attribute allows nothing, but its denies apply. */
export const scopeOf = (policies: Policies, author: Author): Scope => {
  const unknown = unknownVariablesOf(policies, author);
  const effectivePolicies =
    unknown.length > 0 ? compileWithPossibleDenies(policies, author.realm, unknown) : policies;
  return effectivePolicies.scopeFor(principalOf(policies, author));
};

/** The inner key is the realm and its unknown variables, none of which has a space. */
const possibleDeniesCache = new WeakMap<Policies, Map<string, Policies>>();

const compileWithPossibleDenies = (
  policies: Policies,
  realm: string,
  unknown: readonly string[],
): Policies => {
  const cache = possibleDeniesCache.get(policies) ?? new Map<string, Policies>();
  const key = [realm, ...unknown].join(' ');
  const compiled = cache.get(key) ?? compilePolicies(withPossibleDenies(policies.document, realm, unknown));
  cache.set(key, compiled);
  possibleDeniesCache.set(policies, cache);
  return compiled;
};

/**
 * A binding that tests an unknown attribute never matches, so the author would escape its denies. This adds a copy of each such binding,
 * without that test and with only the deny rules. For example, if `group` is unknown:
 *
 *     binding:  { where: { site: 'eu', group: 'interns' }, policies: ['limited'] }
 *     copy:     { where: { site: 'eu' }, policies: ['limited-denies'] }
 */
const withPossibleDenies = (
  document: PolicyDocument,
  realm: string,
  unknown: readonly string[],
): PolicyDocument => {
  const policies = { ...document.policies };
  const addDeniesOnlyPolicy = (policy: string): string => {
    let name = `${policy}-denies`;
    // Find an unused name.
    while (Object.hasOwn(policies, name)) name += '-';
    policies[name] = (document.policies[policy] ?? []).filter(({ deny }) => deny !== undefined);
    return name;
  };
  const copies: BindingDocument[] = [];
  const vars = document.realms[realm]?.vars ?? {};
  for (const { where = {}, ...binding } of document.bindings) {
    if (binding.realm !== undefined && binding.realm !== realm) continue;
    const conditions = Object.entries(where);
    // A binding never applies in a realm that lacks one of its variables.
    if (conditions.some(([variable]) => !Object.hasOwn(vars, variable))) continue;
    const knownConditions = conditions.filter(([variable]) => !unknown.includes(variable));
    if (knownConditions.length === conditions.length) continue;
    const copy = { ...binding, realm, policies: binding.policies.map(addDeniesOnlyPolicy) };
    copies.push(
      knownConditions.length === 0 ? copy : { ...copy, where: Object.fromEntries(knownConditions) },
    );
  }
  return { ...document, policies, bindings: [...document.bindings, ...copies] };
};
