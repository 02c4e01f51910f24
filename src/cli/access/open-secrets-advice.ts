/** What `acl upgrade`, `doctor` and `user add` say about a rule that exposes sensitive values. */
import { escapeForTerminal } from '../../lib/text/index.ts';
import type { OpenRule } from '../../protocol/scopes/index.ts';

/** `isApplied`: the rule is in the cluster's applied policies, and not in a policy file. */
export const openRuleAdvice = ({ problem, patterns }: OpenRule, isApplied: boolean): string => {
  const command = `futurestore acl upgrade --restrict-sensitive${isApplied ? '' : ' --policy FILE'}`;
  const remedy =
    patterns === undefined
      ? 'add sensitive: false to that rule, and let each node read nodes/${node}/** in another'
      : `run ${command}. If Puppet manages the policies, upgrade its module instead, and leave futurestore::restrict_sensitive unset`;
  return `${escapeForTerminal(problem)}: give each intended reader sealed_for or a rule, then ${remedy}`;
};
