/**
 * Generates the console's part of the cluster's policy document: a realm that accepts the console's tokens, and a policy and a binding for
 * each role. The Puppet module's function `console_policies` builds the same.
 */
import type { CiActor } from '../../orchestration/plans/model/index.ts';
import { FuturestoreError } from '../../protocol/index.ts';
import {
  canonicalName,
  consoleName,
  consolePrefix,
  consoleRealm as realm,
} from '../../protocol/scopes/index.ts';
import type { BindingDocument, PolicyDocument, RuleDocument } from '../../protocol/scopes/index.ts';
import type { ConsoleSettings, RoleSettings } from '../settings.ts';
import { ConsoleKey, tokenAudience, tokenIssuer } from './console-key.ts';

export interface Identity {
  readonly name: string;
  readonly roles: readonly string[];
  /** Only for a CI job: who triggered it. */
  readonly actor?: CiActor;
}

export const principalOf = (name: string): string => `${realm}:${name}`;

/** Policies that every site has. */
export const reservedRoleNames: readonly string[] = ['admin', 'agent', 'viewer', consoleName];

export const rolesOf = ({ roles }: ConsoleSettings, name: string, groups: readonly string[]): string[] =>
  Object.entries(roles)
    .filter(
      ([, role]) =>
        role.users.some((user) => canonicalName(user) === name) ||
        role.groups.some((group) => groups.includes(group)),
    )
    .map(([role]) => role);

const viewRules: readonly RuleDocument[] = [
  { allow: ['get', 'await', 'list', 'subscribe'], on: '**' },
  { allow: ['cluster.status', 'member.list'] },
];

const consoleRules: readonly RuleDocument[] = [
  ...viewRules,
  { allow: ['*'], on: [`${consolePrefix}/**`, 'incidents/**'] },
];

/** The two writes that release a node's turn. */
const releaseRules: readonly RuleDocument[] = [
  { allow: ['reject'], on: 'nodes/*/turns/*/granted' },
  { allow: ['delete'], on: 'nodes/*/turns/*/at_work' },
];

const rulesOf = ({
  view,
  notes,
  schedules,
  turns,
  reruns,
  start,
  approve,
}: RoleSettings): readonly RuleDocument[] => {
  const rules: RuleDocument[] = [];
  if (view) rules.push(...viewRules);
  if (notes) rules.push({ allow: ['resolve', 'delete'], on: 'incidents/*/notes/${user}' });
  if (schedules) rules.push({ allow: ['resolve'], on: 'schedules/*/state' });
  if (turns) rules.push(...releaseRules);
  if (reruns) rules.push({ allow: ['resolve', 'delete'], on: ['reruns/paused', 'reruns/paused/*'] });
  if (start.length > 0) rules.push({ start });
  if (approve.length > 0) {
    // An approver must also be able to read the runs of these plans.
    rules.push({ follow: approve });
    rules.push({
      allow: ['resolve', 'reject'],
      on: approve.map((plan) => `plans/${plan}/runs/*/approvals/**`),
    });
  }
  return rules;
};

const consoleBinding = (): BindingDocument => ({ realm, principal: consoleName, policies: [consoleName] });
const roleBinding = (role: string): BindingDocument => ({ realm, where: { roles: role }, policies: [role] });

/** Whether the binding has the form of `consoleBinding` or of `roleBinding`. */
const isGenerated = ({ realm: bindingRealm, principal, where, policies }: BindingDocument): boolean => {
  if (bindingRealm !== realm || policies.length !== 1) return false;
  const [policy] = policies;
  if (principal !== undefined) return principal === consoleName && policy === consoleName;
  return Object.keys(where ?? {}).length === 1 && where?.['roles'] === policy;
};

/** Returns the document with the console's realm, policies and bindings, which replace those generated from earlier settings. */
export const withConsole = (
  document: PolicyDocument,
  { key, roles }: Pick<ConsoleSettings, 'key' | 'roles'>,
): PolicyDocument => {
  const nameConflict = (what: string, advice: string): FuturestoreError =>
    new FuturestoreError('CONFIGURATION_INVALID', `the cluster has another ${what}: ${advice}`);
  if (Object.hasOwn(document.realms, realm) && document.realms[realm]?.jwt?.issuer !== tokenIssuer)
    throw nameConflict(`realm named ${realm}`, 'rename it');
  const oldGeneratedPolicies = new Set(
    document.bindings.filter(isGenerated).flatMap(({ policies }) => policies),
  );
  const siteBindings = document.bindings.filter((binding) => !isGenerated(binding));
  const newPolicies = {
    [consoleName]: consoleRules,
    ...Object.fromEntries(Object.entries(roles).map(([name, role]) => [name, rulesOf(role)])),
  };
  for (const name of Object.keys(newPolicies))
    if (Object.hasOwn(document.policies, name) && !oldGeneratedPolicies.has(name))
      throw nameConflict(`policy named ${name}`, 'rename it, or the role');
  // An old generated policy stays only if one of the site's own bindings uses it.
  const isKept = (name: string): boolean =>
    !oldGeneratedPolicies.has(name) || siteBindings.some(({ policies }) => policies.includes(name));
  const keys = new ConsoleKey(key).keySet;
  return {
    realms: {
      ...document.realms,
      [realm]: {
        jwt: { issuer: tokenIssuer, audience: tokenAudience, algorithms: ['ES256'], keys, identity: 'sub' },
        vars: { user: 'cn', roles: 'list:roles' },
        // Whatever the policies say, the servers let no identity of this realm give an order, or change a plan or a policy.
        capped: true,
      },
    },
    policies: {
      ...Object.fromEntries(Object.entries(document.policies).filter(([name]) => isKept(name))),
      ...newPolicies,
    },
    bindings: [...siteBindings, consoleBinding(), ...Object.keys(roles).map(roleBinding)],
  };
};
