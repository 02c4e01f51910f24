/** Checks policy files, and the expectations that `acl test` compares with policies. */
import { existsSync } from 'node:fs';
import { checkRealms } from '../../../store/index.ts';
import type {
  BindingDocument,
  PolicyDocument,
  RealmDocument,
  RuleDocument,
} from '../../../protocol/scopes/index.ts';
import { validityProblem } from '../../access/certificate-advice.ts';
import { credentialsIn } from '../../../lib/certificates/index.ts';
import { readExpectations } from '../../access/expectations-file.ts';
import { readCheckedPolicies, refuseWideBindings } from '../../daemons/policy-file-checks.ts';
import { readText } from '../../daemons/server-files.ts';
import { staleListProblem } from '../../daemons/stale-lists.ts';
import type { FileToCheck, Findings } from './findings.ts';

/** A table cell with one or more values, or a dash if there are none. */
const listCell = (values: string | readonly string[] = []): string => [values].flat().join(', ') || '-';

const realmRow = (name: string, { tls, jwt, vars = {} }: RealmDocument): string[] => {
  const credentials: string[] = [];
  if (tls !== undefined) credentials.push(`certificates, identified by ${tls.identity}`);
  if (tls?.crl !== undefined) credentials.push(`revocation list ${tls.crl}`);
  if (jwt !== undefined)
    credentials.push(`tokens from ${jwt.issuer} for ${jwt.audience}, identified by ${jwt.identity}`);
  const variables = Object.entries(vars).map(([variable, source]) => `${variable}=${source}`);
  return [name, credentials.join('; '), variables.join(', ')];
};

/** Such as 'value_max 64KiB, ttl_max 30d'. */
const limitsCell = (rule: RuleDocument): string => {
  const limits: Record<string, unknown> = { ...rule.limit };
  if (rule.value_max !== undefined) limits['value_max'] = rule.value_max;
  if (rule.ttl_max !== undefined) limits['ttl_max'] = rule.ttl_max;
  if (rule.sensitive === false) limits['sensitive'] = false;
  return listCell(Object.entries(limits).map(([name, value]) => `${name} ${String(value)}`));
};

/** The columns are: policy, kind of rule, verbs, what the rule applies to, and limits. */
const ruleRow = (policy: string, rule: RuleDocument): string[] => {
  const { start, follow, allow, deny, on } = rule;
  // `start` and `follow` name one or more published plans, instead of verbs and keys.
  if (start !== undefined) return [policy, 'start', '-', [start].flat().join(', '), '-'];
  if (follow !== undefined) return [policy, 'follow', '-', [follow].flat().join(', '), '-'];
  if (allow !== undefined) return [policy, 'allow', listCell(allow), listCell(on), limitsCell(rule)];
  if (deny !== undefined) return [policy, 'deny', listCell(deny), listCell(on), limitsCell(rule)];
  return [policy, 'limit', '-', listCell(on), limitsCell(rule)];
};

const bindingRow = ({ realm = '*', principal = '*', where = {}, policies }: BindingDocument): string[] => [
  `${realm}:${principal}`,
  listCell(Object.entries(where).map(([variable, value]) => `${variable}=${value}`)),
  policies.join(', '),
];

const revocationListProblems = (file: string, nowMs: number): readonly string[] => {
  // The list may be on the servers only.
  if (!existsSync(file)) return [];
  const lists = credentialsIn(readText(file, 'the revocation list')).filter(
    ({ kind }) => kind === 'revocation list',
  );
  const unreadable = 'is not a valid list in PEM format, so new connections are refused: fetch it again';
  if (lists.length === 0) return [unreadable];
  const problems = lists.flatMap(({ facts }) => {
    if (facts === undefined) return [unreadable];
    return [validityProblem(facts, nowMs), staleListProblem(file, facts, nowMs)];
  });
  return [...new Set(problems)].filter((problem) => problem !== undefined);
};

export const revocationListWarnings = (realms: PolicyDocument['realms'], nowMs: number): readonly string[] =>
  Object.entries(realms).flatMap(([name, { tls }]) => {
    const file = tls?.crl;
    if (file === undefined) return [];
    return revocationListProblems(file, nowMs).map(
      (problem) => `the revocation list of the realm ${name} (${file}) ${problem}`,
    );
  });

export const checkPolicy = ({ file, nowMs, force = false }: FileToCheck): Findings => {
  const { document } = readCheckedPolicies(file);
  if (!force)
    refuseWideBindings(file, document, { ifIntended: 'use --force with check-config and acl apply' });
  checkRealms(document.realms);
  const { realms, policies, bindings } = document;
  const bound = new Set(bindings.flatMap((binding) => binding.policies));
  return {
    what: 'policies',
    tables: [
      {
        headings: ['REALM', 'WHO IS IN IT', 'VARIABLES'],
        rows: Object.entries(realms).map(([name, realm]) => realmRow(name, realm)),
      },
      {
        headings: ['POLICY', 'RULE', 'VERBS', 'ON', 'AT MOST'],
        rows: Object.entries(policies).flatMap(([name, rules]) => rules.map((rule) => ruleRow(name, rule))),
      },
      { headings: ['WHO', 'WHERE', 'POLICIES'], rows: bindings.map(bindingRow) },
    ],
    warnings: [
      ...Object.keys(policies)
        .filter((name) => !bound.has(name))
        .map((name) => `the policy ${name} is unused: no binding refers to it`),
      ...revocationListWarnings(realms, nowMs),
    ],
    data: { realms: Object.keys(realms), policies, bindings },
  };
};

export const checkExpectations = ({ file }: FileToCheck): Findings => {
  const expectations = readExpectations(file);
  return {
    what: 'expectations for acl test',
    tables: [
      {
        headings: ['WHO', 'VERB', 'ON', 'EXPECTED'],
        rows: expectations.map(({ as, verb, on = '-', expect }) => [as, verb, on, expect]),
      },
    ],
    warnings: [],
    data: { expectations },
  };
};
