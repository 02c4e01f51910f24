/**
 * Checks the realms and bindings of a policy document. A realm says how its clients authenticate, and defines variables from their
 * certificates or tokens. A binding assigns policies to principals.
 *
 * Each problem is reported with its `place`, a path in the document such as `realms.puppet.vars`.
 */
import { jwtAlgorithms, type BindingDocument, type RealmDocument } from './document.ts';
import { isSegment, parsePattern } from './patterns.ts';
import { checkTokenNames } from './token-names.ts';
import { parseVariableSource, type VariableSource } from './variable-sources.ts';
import type { ReportPolicyProblem, Rule } from './compiled-rule.ts';

/** The variables of one realm by name, each with the source of its value. */
export type Variables = ReadonlyMap<string, VariableSource>;

/** Checks the settings with which the realm verifies certificates and tokens. */
export function checkAuthorities(
  place: string,
  { tls, jwt }: RealmDocument,
  report: ReportPolicyProblem,
): void {
  for (const setting of ['issuer', 'crl'] as const) {
    if (tls?.[setting] === '') report(`${place}.tls.${setting}`, 'is empty');
  }
  if (jwt === undefined) return;
  for (const setting of ['issuer', 'audience', 'keys', 'identity'] as const) {
    if (jwt[setting] === '') report(`${place}.jwt.${setting}`, 'is empty');
  }
  checkTokenNames(`${place}.jwt`, jwt, report);
  if (jwt.algorithms.length === 0) report(`${place}.jwt.algorithms`, 'must list at least one algorithm');
  for (const [index, algorithm] of jwt.algorithms.entries()) {
    if (jwtAlgorithms.some((known) => known === algorithm)) continue;
    report(
      `${place}.jwt.algorithms[${index}]`,
      `'${algorithm}' is not supported: tokens must be signed with one of ${jwtAlgorithms.join(' ')}`,
    );
  }
}

/** A name is valid if a pattern can refer to it as `${name}`. */
const isVariableName = (name: string): boolean => parsePattern(`\${${name}}`, { variables: true }).ok;

/** Parses the realm's `vars`, such as `node: cn` or `role: extension:pp_role`. */
export function compileVariables(
  place: string,
  realm: RealmDocument,
  report: ReportPolicyProblem,
): Variables {
  const variables = new Map<string, VariableSource>();
  // The part of a certificate that names the principal: its common name (cn) or a DNS name (dns).
  const identity = realm.tls?.identity ?? 'cn';
  for (const [name, text] of Object.entries(realm.vars ?? {})) {
    if (!isVariableName(name)) {
      report(
        `${place}.${name}`,
        'is not a valid name for a variable: start with a-z, then use a-z, 0-9 and _, at most 32 characters',
      );
    }
    const source = parseVariableSource(text);
    if (source === undefined) {
      report(
        `${place}.${name}`,
        `'${text}' is not a valid source: use cn, dns, extension:pp_role (or another Puppet extension), oid:1.3.6.1…, claim:NAME, or list:NAME`,
      );
      continue;
    }
    if (source.kind === 'name' && source.identity !== identity)
      report(`${place}.${name}`, `'${text}' is not this realm's source of names: use ${identity}`);
    if (source.kind === 'extension' && realm.tls === undefined)
      report(`${place}.${name}`, `'${text}' is part of a certificate, but the realm has no tls`);
    if ((source.kind === 'claim' || source.kind === 'list') && realm.jwt === undefined)
      report(`${place}.${name}`, `'${text}' is part of a token, but the realm has no jwt`);
    variables.set(name, source);
  }
  // The format of applied policies requires this variable, and all servers must judge them alike.
  if (identity === 'dns' && ![...variables.values()].some(({ kind }) => kind === 'name'))
    report(place, 'has no variable for the name: add one, for example node: dns');
  return variables;
}

/** Reports list variables in patterns. A list has no single value, so an allow would match nothing, and a deny everything. */
export function checkListsInPatterns(
  realms: ReadonlyMap<string, Variables>,
  policies: ReadonlyMap<string, readonly Rule[]>,
  report: ReportPolicyProblem,
): void {
  const isList = (name: string): boolean =>
    [...realms.values()].some((vars) => vars.get(name)?.kind === 'list');
  for (const { policy, index, patterns } of [...policies.values()].flat())
    for (const segment of patterns.flatMap(({ segments }) => segments))
      if (segment.kind === 'variable' && isList(segment.name))
        report(
          `policies.${policy}[${index}].on`,
          `the variable '${segment.name}' is a list, which a pattern cannot use: bind a policy to each value with where`,
        );
}

export function checkBinding(
  place: string,
  { realm, principal, where, policies: names }: BindingDocument,
  realms: ReadonlyMap<string, Variables>,
  policies: ReadonlyMap<string, readonly Rule[]>,
  report: ReportPolicyProblem,
): void {
  const applicableRealms = [...realms].filter(([name]) => realm === undefined || name === realm);
  if (realm !== undefined && !realms.has(realm))
    report(`${place}.realm`, `there is no realm '${realm}' under realms`);
  if (principal !== undefined && realm === undefined) {
    report(`${place}.principal`, 'needs a realm: add one, because the same name can exist in several realms');
  }
  if (principal !== undefined && !isSegment(principal)) {
    report(
      `${place}.principal`,
      `'${principal}' is not a principal's name: use one key segment, not a pattern`,
    );
  }
  for (const variable of Object.keys(where ?? {})) {
    if (applicableRealms.some(([, variables]) => variables.has(variable))) continue;
    const whose = realm === undefined ? "any realm's vars" : `the vars of realm '${realm}'`;
    report(`${place}.where.${variable}`, `the variable '${variable}' is not in ${whose}`);
  }
  if (where !== undefined && Object.keys(where).length === 0)
    report(`${place}.where`, 'must list at least one variable: omit where to bind all principals');
  if (names.length === 0) report(`${place}.policies`, 'must list at least one policy');
  for (const [index, name] of names.entries()) {
    if (!policies.has(name))
      report(`${place}.policies[${index}]`, `there is no policy '${name}' under policies`);
  }
}
