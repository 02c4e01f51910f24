/** Edits the text of a policy file for `acl upgrade` and `user`, preserving comments. */
import { isScalar, isSeq } from 'yaml';
import { editableYaml } from '../command/editable-yaml.ts';
import {
  isBindingOf,
  missingPatterns,
  openRules,
  restrictedRule,
  roleRules,
  withRole,
} from '../../protocol/scopes/index.ts';
import type { PolicyDocument, Principal, Role } from '../../protocol/scopes/index.ts';

/** Returns `text` with the key patterns that this version needs added to each rule's `on`. `document` is `text`, parsed. */
export const upgradedFile = (text: string, document: PolicyDocument): string => {
  const file = editableYaml(text);
  for (const [name, rules] of Object.entries(document.policies))
    for (const [index, rule] of rules.entries()) {
      const missing = missingPatterns(rule);
      if (missing.length === 0) continue;
      const path = ['policies', name, index, 'on'];
      const on = file.getIn(path, /* keepScalar */ true);
      if (isScalar(on)) file.setIn(path, [on.value, ...missing]);
      else if (isSeq(on)) for (const pattern of missing) on.add(file.createNode(pattern));
    }
  return file.toString({ lineWidth: 0 });
};

/** Returns `text` with the changes of `withRestrictedSecrets`. `document` is `text`, parsed. */
export const fileWithRestrictedSecrets = (text: string, document: PolicyDocument): string => {
  const file = editableYaml(text);
  for (const { policy, index, patterns } of openRules(document)) {
    const rule = document.policies[policy]?.[index];
    if (rule === undefined || patterns === undefined) continue;
    const { added } = restrictedRule(rule, patterns);
    const path = ['policies', policy, index];
    if (added === undefined) {
      file.setIn([...path, 'sensitive'], false);
      continue;
    }
    const on = file.getIn([...path, 'on']);
    if (!isSeq(on)) throw new Error(`policies.${policy}[${index}].on of the policy file is not a plain list`);
    on.items = on.items.filter((item) => !(isScalar(item) && patterns.includes(String(item.value))));
    file.addIn(['policies', policy], file.createNode(added, { flow: true, aliasDuplicateObjects: false }));
  }
  return file.toString({ lineWidth: 0 });
};

/**
 * Returns `text` with the user's bindings changed to `role`; undefined removes the role. The role's policy is added if it is missing.
 * `before` is `text`, parsed.
 */
export const fileWithRole = (
  text: string,
  before: PolicyDocument,
  user: Principal,
  role: Role | undefined,
): string => {
  const file = editableYaml(text);
  if (role !== undefined && before.policies[role] === undefined)
    file.setIn(
      ['policies', role],
      roleRules[role].map((rule) => file.createNode(rule, { flow: true })),
    );
  const bindings = file.get('bindings', /* keepScalar */ true);
  if (!isSeq(bindings)) throw new Error('the bindings of the policy file are not a plain list');
  // The YAML nodes and the parsed bindings have the same order. Reusing the other users' nodes preserves their comments.
  const isUserBindingAt = before.bindings.map((binding) => isBindingOf(binding, user));
  const otherBindings = bindings.items.filter((_, index) => !isUserBindingAt[index]);
  const userBindings = withRole(before, user, role).bindings.filter((binding) => isBindingOf(binding, user));
  bindings.items = [
    ...otherBindings,
    ...userBindings.map((binding) => file.createNode(binding, { flow: true })),
  ];
  return file.toString({ lineWidth: 0 });
};
