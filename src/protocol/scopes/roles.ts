/** The two roles that people usually have, as changes of a policy document. */
import type { BindingDocument, PolicyDocument, RuleDocument } from './document.ts';
import type { Principal } from './scope.ts';

/** The principal to which the policies of a new cluster give all rights. */
export const administratorName = 'admin';

export const viewerRole = 'viewer';
export const roles = ['admin', viewerRole] as const;
export type Role = (typeof roles)[number];

/** Used where the document has no policy with the role's name. The Puppet module's template has the same rules. */
export const roleRules: Readonly<Record<Role, readonly RuleDocument[]>> = {
  admin: [
    { allow: ['*'], on: '**' },
    {
      allow: [
        'cluster.status',
        'cluster.drain',
        'cluster.rebalance',
        'member.list',
        'member.change',
        'snapshot.save',
      ],
    },
    { allow: ['acl.get', 'acl.change'] },
  ],
  viewer: [
    { allow: ['get', 'await', 'list', 'subscribe'], on: '**', sensitive: false },
    { allow: ['cluster.status', 'member.list'] },
    // Otherwise the binding for the whole realm would let a viewer pose as a node.
    { deny: ['declare', 'resolve', 'reject', 'touch', 'delete'], on: '**' },
  ],
};

const isRole = (policy: string): boolean => roles.some((role) => role === policy);

export const isBindingOf = ({ realm, principal }: BindingDocument, user: Principal): boolean =>
  realm === user.realm && principal === user.name;

export const hasRole = ({ bindings }: PolicyDocument, user: Principal): boolean =>
  bindings.some((binding) => isBindingOf(binding, user) && binding.policies.some(isRole));

/** Gives the user this role instead of any other, or no role. The user's other policies stay. */
export const withRole = (
  document: PolicyDocument,
  user: Principal,
  role: Role | undefined,
): PolicyDocument => {
  const bindings = document.bindings
    .map((binding) =>
      isBindingOf(binding, user)
        ? { ...binding, policies: binding.policies.filter((policy) => !isRole(policy)) }
        : binding,
    )
    .filter(({ policies }) => policies.length > 0);
  if (role === undefined) return { ...document, bindings };
  return {
    ...document,
    policies: { ...document.policies, [role]: document.policies[role] ?? roleRules[role] },
    bindings: [...bindings, { realm: user.realm, principal: user.name, policies: [role] }],
  };
};
