/** The two roles that people usually have, as changes of a policy document. */
import type {
  BindingDocument,
  PolicyDocument,
  Principal,
  RuleDocument,
} from '../../protocol/scopes/index.ts';

export const roles = ['admin', 'viewer'] as const;
export type Role = (typeof roles)[number];

/** Used where the document has no policy with the role's name. The Puppet module's template has the same rules. */
const rulesOf: Readonly<Record<Role, readonly RuleDocument[]>> = {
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
    { allow: ['get', 'await', 'list', 'subscribe'], on: '**' },
    { allow: ['cluster.status', 'member.list'] },
    // Otherwise the binding for the whole realm would let a viewer pose as a node.
    { deny: ['declare', 'resolve', 'reject', 'touch', 'delete'], on: '**' },
  ],
};

const isRole = (policy: string): boolean => roles.some((role) => role === policy);

const isOf = ({ realm, principal }: BindingDocument, user: Principal): boolean =>
  realm === user.realm && principal === user.name;

export const hasRole = ({ bindings }: PolicyDocument, user: Principal): boolean =>
  bindings.some((binding) => isOf(binding, user) && binding.policies.some(isRole));

/** Gives the user this role instead of any other, or no role. The user's other policies stay. */
export const withRole = (
  document: PolicyDocument,
  user: Principal,
  role: Role | undefined,
): PolicyDocument => {
  const bindings = document.bindings
    .map((binding) =>
      isOf(binding, user)
        ? { ...binding, policies: binding.policies.filter((policy) => !isRole(policy)) }
        : binding,
    )
    .filter(({ policies }) => policies.length > 0);
  if (role === undefined) return { ...document, bindings };
  return {
    ...document,
    policies: { ...document.policies, [role]: document.policies[role] ?? rulesOf[role] },
    bindings: [...bindings, { realm: user.realm, principal: user.name, policies: [role] }],
  };
};

/** The same change in the text of a policy file, whose content is `before`. Comments stay. */
export const fileWithRole = async (
  text: string,
  before: PolicyDocument,
  user: Principal,
  role: Role | undefined,
): Promise<string> => {
  const { isSeq, parseDocument } = await import('yaml');
  const file = parseDocument(text);
  if (role !== undefined && before.policies[role] === undefined)
    file.setIn(
      ['policies', role],
      rulesOf[role].map((rule) => file.createNode(rule, { flow: true })),
    );
  const bindings = file.get('bindings', true);
  if (!isSeq(bindings)) throw new Error('the bindings of the policy file are not a plain list');
  const others = bindings.items.filter(
    (_, index) => !before.bindings.slice(index, index + 1).some((binding) => isOf(binding, user)),
  );
  const own = withRole(before, user, role).bindings.filter((binding) => isOf(binding, user));
  bindings.items = [...others, ...own.map((binding) => file.createNode(binding, { flow: true }))];
  return file.toString({ lineWidth: 0 });
};
