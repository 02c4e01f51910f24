/** Tests that an administrator writes for a policy document: what a principal should be allowed or denied. */
import { impossibleNameAdvice } from './binding-names.ts';
import {
  clusterVerbs,
  isClusterVerb,
  isKeyVerb,
  keyVerbs,
  PolicyError,
  type PolicyProblem,
  type Verb,
} from './document.ts';
import { parsePattern } from './patterns.ts';
import { parsePrincipal, type Decision, type Policies, type Principal } from './scope.ts';
import { parseVariableSource } from './variable-sources.ts';
import type { ReportPolicyProblem } from './compiled-rule.ts';

/** One test case. A file of expectations is a list of these. */
export interface Expectation {
  /** The principal, as 'realm:name'. */
  readonly as: string;
  /** Values for the realm's variables. A variable that holds the principal's name takes its value from `as`. */
  readonly variables?: Readonly<Record<string, string | readonly string[]>>;
  readonly verb: string;
  /** A key or a pattern; absent for a verb of the cluster. */
  readonly on?: string;
  readonly expect: 'allow' | 'deny';
}

export interface ExpectationResult {
  readonly expectation: Expectation;
  readonly met: boolean;
  readonly decision: Decision;
  /** The principal's policies. Set only if one of its variables is a list, such as its groups. */
  readonly policies?: readonly string[];
}

interface ParsedExpectation {
  readonly expectation: Expectation;
  readonly principal: Principal;
  readonly verb: Verb;
  readonly on: string;
}

/**
 * Checks each expectation against the policies and returns the results in the same order. Throws PolicyError if an
 * expectation names an unknown realm, verb or variable, or an invalid pattern. The policies would deny such a request, so a
 * test that expects a denial would pass because of a typing error.
 */
export function checkExpectations(
  policies: Policies,
  expectations: readonly Expectation[],
): readonly ExpectationResult[] {
  const problems: PolicyProblem[] = [];
  const parsedExpectations = expectations.map((expectation, index) =>
    parseExpectation(`[${index}]`, expectation, policies, (place, problem) =>
      problems.push({ place, problem }),
    ),
  );
  if (problems.length > 0) throw new PolicyError(problems);
  return parsedExpectations.map(({ expectation, principal, verb, on }) => {
    const decision = policies.scopeFor(principal).explain(verb, on);
    const met = decision.allowed === (expectation.expect === 'allow');
    return {
      expectation,
      met,
      decision,
      ...(principal.lists && { policies: policies.policyNamesOf(principal) }),
    };
  });
}

function parseExpectation(
  place: string,
  expectation: Expectation,
  policies: Policies,
  report: ReportPolicyProblem,
): ParsedExpectation {
  const { verb, on } = expectation;
  const principal = principalOf(place, expectation, policies, report);
  const isKnownVerb = isKeyVerb(verb) || isClusterVerb(verb);
  if (!isKnownVerb)
    report(
      `${place}.verb`,
      `unknown verb '${verb}': valid verbs are ${[...keyVerbs, ...clusterVerbs].join(' ')}`,
    );
  if (isClusterVerb(verb) && on !== undefined)
    report(`${place}.on`, `must be omitted: ${verb} applies to the cluster, not to keys`);
  if (isKeyVerb(verb)) {
    const parsed = on === undefined ? undefined : parsePattern(on);
    if (parsed === undefined) report(`${place}.on`, 'is missing: name a key or a pattern');
    else if (!parsed.ok) report(`${place}.on`, `'${on}' ${parsed.problem}`);
  }
  // 'get' is a placeholder: after a reported problem, the result is not used. Verbs of the cluster ignore `on`.
  return { expectation, principal, verb: isKnownVerb ? verb : 'get', on: on ?? '' };
}

function principalOf(
  place: string,
  { as, variables = {} }: Expectation,
  { document }: Policies,
  report: ReportPolicyProblem,
): Principal {
  const principal = parsePrincipal(as);
  if (principal === undefined) {
    report(`${place}.as`, `'${as}' is not a principal: use REALM:NAME, as in puppet:web1`);
    return { realm: '', name: '' };
  }
  const realm = Object.hasOwn(document.realms, principal.realm)
    ? document.realms[principal.realm]
    : undefined;
  if (realm === undefined) {
    report(`${place}.as`, `there is no realm '${principal.realm}' under realms`);
    return principal;
  }
  const advice = impossibleNameAdvice(principal.realm, realm, principal.name);
  if (advice !== undefined) report(`${place}.as`, `no client can be '${as}': ${advice}`);
  const singleValues: [string, string][] = [];
  const lists: [string, readonly string[]][] = [];
  for (const [name, given] of Object.entries(variables)) {
    const source = Object.hasOwn(realm.vars ?? {}, name) ? realm.vars?.[name] : undefined;
    if (source === undefined) {
      report(
        `${place}.variables.${name}`,
        `the variable '${name}' is not in the vars of realm '${principal.realm}'`,
      );
    } else if (parseVariableSource(source)?.kind === 'name') {
      report(
        `${place}.variables.${name}`,
        `the variable '${name}' is the principal's name: set it only in 'as'`,
      );
    } else if (parseVariableSource(source)?.kind === 'list') lists.push([name, [given].flat()]);
    else if (typeof given === 'string') singleValues.push([name, given]);
    else
      report(
        `${place}.variables.${name}`,
        `the variable '${name}' is not a list, and servers refuse a token that has one for it: give it one value`,
      );
  }
  return {
    ...principal,
    variables: Object.fromEntries(singleValues),
    ...(lists.length > 0 && { lists: Object.fromEntries(lists) }),
  };
}
