/**
 * Policies: what a principal may do with which keys. Default is deny; deny beats allow.
 *
 * A document has realms, which define variables from a client's certificate or token; policies, which are lists of rules; and bindings,
 * which assign policies to principals. Compiling it checks it completely, and reports every problem with its place: its path in the
 * document.
 *
 * The compiled document gives each principal a scope, which answers its permission checks. Principals with the same policies share the
 * compiled rules, a `RuleSet`. A scope only adds the values of its principal's variables.
 */
import { BoundScope, RuleSet } from './bound-scope.ts';
import { cappedScope } from './cap.ts';
import { PolicyError, type PolicyDocument, type PolicyProblem } from './document.ts';
import { isSegment } from './patterns.ts';
import {
  checkAuthorities,
  checkBinding,
  checkListsInPatterns,
  compileVariables,
  type Variables,
} from './realms-and-bindings.ts';
import { viewerRole } from './roles.ts';
import type { VariableValues } from './rule-trie.ts';
import { compileRules } from './rules.ts';
import type { Policies, Principal, Scope } from './scope.ts';
import { builtInVariableNames, builtInVariables } from './start-rule.ts';
import type { ReportPolicyProblem, Rule } from './compiled-rule.ts';

interface Binding {
  /** Undefined if the binding applies in all realms. */
  readonly realm: string | undefined;
  /** The values that a principal's variables must have. */
  readonly where: readonly (readonly [variable: string, value: string])[];
  readonly policies: readonly string[];
}

/** A principal's variables and policy names. `common` policies come from bindings without a principal, `own` from those that name it. */
interface AppliedBindings {
  readonly values: Readonly<Record<string, string>>;
  readonly common: ReadonlySet<string>;
  readonly own: ReadonlySet<string>;
  /** The common policies that give this principal no sensitive values. */
  readonly withoutSecrets: readonly string[];
}

/** Throws PolicyError with all problems of the document. */
export function compilePolicies(document: PolicyDocument): Policies {
  const problems: PolicyProblem[] = [];
  const report: ReportPolicyProblem = (place, problem) => problems.push({ place, problem });

  const realms = new Map<string, Variables>();
  for (const [name, realm] of Object.entries(document.realms)) {
    const place = `realms.${name}`;
    if (!isSegment(name) || name.includes(':'))
      report(place, "is not a valid name for a realm: use one key segment without ':'");
    checkAuthorities(place, realm, report);
    realms.set(name, compileVariables(`${place}.vars`, realm, report));
  }
  const variables = new Set([...realms.values()].flatMap((vars) => [...vars.keys()]));

  const policies = new Map<string, readonly Rule[]>();
  for (const [name, rules] of Object.entries(document.policies)) {
    policies.set(name, compileRules(name, rules, variables, report));
  }
  checkListsInPatterns(realms, policies, report);
  for (const [index, binding] of document.bindings.entries()) {
    checkBinding(`bindings[${index}]`, binding, realms, policies, report);
  }
  if (problems.length > 0) throw new PolicyError(problems);
  return new CompiledPolicies(document, realms, policies);
}

/** How many combinations of policies are cached. A scope in use keeps its rules even if they leave the cache. */
const ruleSetsMax = 1024;

class CompiledPolicies implements Policies {
  readonly document: PolicyDocument;
  readonly #realms: ReadonlyMap<string, Variables>;
  readonly #policies: ReadonlyMap<string, readonly Rule[]>;
  /** Numbers the variables of all realms, so that a permission check can look up their values in an array. */
  readonly #variableNumbers = new Map(builtInVariableNames.map((name, number) => [name, number]));
  /** The bindings without a principal. */
  readonly #commonBindings: Binding[] = [];
  /** The bindings of single principals, by 'realm name'. The name of a realm has no space. */
  readonly #principalBindings = new Map<string, Binding[]>();
  readonly #ruleSets = new Map<string, RuleSet>();
  readonly #hasViewersWithoutSecrets: boolean;

  constructor(
    document: PolicyDocument,
    realms: ReadonlyMap<string, Variables>,
    policies: ReadonlyMap<string, readonly Rule[]>,
  ) {
    this.document = document;
    this.#realms = realms;
    this.#policies = policies;
    const viewerRules = policies.get(viewerRole) ?? [];
    this.#hasViewersWithoutSecrets = viewerRules.some(({ excludesSensitive }) => excludesSensitive === true);
    for (const variables of realms.values()) {
      for (const name of variables.keys()) {
        if (!this.#variableNumbers.has(name)) this.#variableNumbers.set(name, this.#variableNumbers.size);
      }
    }
    for (const { realm, principal, where = {}, policies: names } of document.bindings) {
      const binding = { realm, where: Object.entries(where), policies: names };
      if (principal === undefined) {
        this.#commonBindings.push(binding);
        continue;
      }
      const principalKey = `${realm ?? ''} ${principal}`;
      const own = this.#principalBindings.get(principalKey);
      if (own === undefined) this.#principalBindings.set(principalKey, [binding]);
      else own.push(binding);
    }
  }

  scopeFor(principal: Principal): Scope {
    // A principal of an unknown realm has no rules, so it may do nothing.
    if (!this.#realms.has(principal.realm)) return new BoundScope([], [], {});
    const { values, common, own, withoutSecrets } = this.#applyBindings(principal);
    // The common policies get a separate rule set, so that many principals can share it.
    const ruleSets = [common, own]
      .filter(({ size }) => size > 0)
      .map((names) => this.#ruleSetOf(names, withoutSecrets));
    const scope = new BoundScope(ruleSets, this.#valuesByNumber(values), values);
    // A capped realm, such as a console's, has a fixed upper bound on its permissions.
    return this.document.realms[principal.realm]?.capped === true ? cappedScope(scope, principal) : scope;
  }

  policyNamesOf(principal: Principal): readonly string[] {
    if (!this.#realms.has(principal.realm)) return [];
    const { common, own } = this.#applyBindings(principal);
    return [...common, ...own];
  }

  #applyBindings(principal: Principal): AppliedBindings {
    const { realm } = principal;
    const variables = this.#realms.get(realm);
    const values = singleValuesOf(principal, variables);
    const hasValue = (name: string, value: string): boolean => {
      const isList = variables?.get(name)?.kind === 'list';
      if (isList) return ownProperty(principal.lists, name)?.includes(value) === true;
      return ownProperty(values, name) === value;
    };
    const common = boundPolicies(this.#commonBindings, realm, hasValue);
    const own = boundPolicies(
      this.#principalBindings.get(`${realm} ${principal.name}`) ?? [],
      realm,
      hasValue,
    );
    const withoutSecrets = this.#policiesWithoutSecrets(realm, hasValue, common, own);
    for (const policy of common) own.delete(policy);
    return { values, common, own, withoutSecrets };
  }

  /**
   * A viewer's certificate is in the realm of the nodes, but the secrets that all nodes share are not meant for people. So a viewer gets
   * secrets only from bindings that select it, if the role's own rule excludes them.
   */
  #policiesWithoutSecrets(
    realm: string,
    hasValue: (variable: string, value: string) => boolean,
    common: ReadonlySet<string>,
    own: ReadonlySet<string>,
  ): readonly string[] {
    if (!this.#hasViewersWithoutSecrets || !(own.has(viewerRole) || common.has(viewerRole))) return [];
    const groupBindings = this.#commonBindings.filter(({ where }) => where.length > 0);
    const selected = new Set([...own, ...boundPolicies(groupBindings, realm, hasValue)]);
    return selected.has(viewerRole) ? [...common].filter((policy) => !selected.has(policy)) : [];
  }

  /** The values as an array indexed by variable number, for use in patterns. A value that is no valid key segment counts as missing. */
  #valuesByNumber(values: Readonly<Record<string, string>>): VariableValues {
    return Array.from(this.#variableNumbers.keys(), (name) => {
      const value = ownProperty(values, name);
      return value !== undefined && isSegment(value) ? value : undefined;
    });
  }

  #ruleSetOf(names: ReadonlySet<string>, withoutSecrets: readonly string[]): RuleSet {
    const key = JSON.stringify([[...names], withoutSecrets]);
    const cached = this.#ruleSets.get(key);
    if (cached !== undefined) return cached;
    const rules = [...names]
      .flatMap((name) => this.#policies.get(name) ?? [])
      .map((rule) =>
        rule.effect === 'allow' && withoutSecrets.includes(rule.policy)
          ? { ...rule, excludesSensitive: true }
          : rule,
      );
    const ruleSet = new RuleSet(rules, this.#variableNumbers);
    const [oldest] = this.#ruleSets.keys();
    if (this.#ruleSets.size >= ruleSetsMax && oldest !== undefined) this.#ruleSets.delete(oldest);
    this.#ruleSets.set(key, ruleSet);
    return ruleSet;
  }
}

const ownProperty = <T>(values: Readonly<Record<string, T>> | undefined, name: string): T | undefined =>
  values !== undefined && Object.hasOwn(values, name) ? values[name] : undefined;

/** The principal's value for each built-in variable, and for each variable of its realm that is not a list. */
function singleValuesOf(principal: Principal, variables: Variables | undefined): Record<string, string> {
  const values: Record<string, string> = { ...builtInVariables(principal) };
  for (const [name, { kind }] of variables ?? []) {
    if (kind === 'list') continue;
    const value = kind === 'name' ? principal.name : ownProperty(principal.variables, name);
    if (value !== undefined) values[name] = value;
  }
  return values;
}

/** The names of the policies that apply to a principal of the realm with these values, in the order of the bindings. */
function boundPolicies(
  bindings: readonly Binding[],
  realm: string,
  hasValue: (variable: string, value: string) => boolean,
): Set<string> {
  const names = new Set<string>();
  for (const binding of bindings) {
    if (binding.realm !== undefined && binding.realm !== realm) continue;
    if (!binding.where.every(([variable, value]) => hasValue(variable, value))) continue;
    for (const name of binding.policies) names.add(name);
  }
  return names;
}
