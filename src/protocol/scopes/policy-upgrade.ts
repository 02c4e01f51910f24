/**
 * Adds the key patterns that newer versions need to existing policies.
 *
 * Stored policies may have only two rules for nodes. The write rule covers the outcome of a Puppet run (`nodes/NODE/run`), but not the
 * other keys that nodes write. The read rule covers other nodes' values, but not their certificates.
 */
import type { PolicyDocument, RuleDocument } from './document.ts';

/** The keys below `nodes/NODE/` that a node writes in addition to `run`. */
export const nodeWrittenKeys = [
  'runs/*',
  'waiting/**',
  'turns/**',
  'relay',
  'relay/connection',
  'relay/certificate',
  'orders/*/*/result',
  'classes',
];

export const allValuesPattern = 'nodes/*/out/**';
const allCertificatesPattern = 'nodes/*/relay/certificate';

/** Matches the policy pattern `nodes/${node}/run`, whatever the variable is called, and captures `nodes/${node}`. */
const ownRunRegex = /^(nodes\/\$\{[^}/]+\})\/run$/;
/** Likewise matches `nodes/${node}/**`. */
export const ownKeysRegex = /^nodes\/\$\{[^}/]+\}\/\*\*$/;

export const patternsOf = ({ on = [] }: RuleDocument): readonly string[] =>
  typeof on === 'string' ? [on] : on;

/** A rule that lets a node write its own `run` key must also cover `nodeWrittenKeys`. */
const requiredWritePatterns = (patterns: readonly string[]): readonly string[] =>
  patterns.flatMap((pattern) => {
    const nodePrefix = ownRunRegex.exec(pattern)?.[1];
    return nodePrefix === undefined ? [] : nodeWrittenKeys.map((key) => `${nodePrefix}/${key}`);
  });

/** A rule that lets a node read its own keys and other nodes' values must also cover their certificates, to seal values for them. */
const requiredReadPatterns = (patterns: readonly string[]): readonly string[] => {
  const isNodeReadRule =
    patterns.includes(allValuesPattern) && patterns.some((pattern) => ownKeysRegex.test(pattern));
  return isNodeReadRule ? [allCertificatesPattern] : [];
};

/** The patterns to add to a rule. Empty unless it is one of the two rules for nodes. */
export const missingPatterns = (rule: RuleDocument): readonly string[] => {
  const { allow = [] } = rule;
  const patterns = patternsOf(rule);
  const isMissing = (pattern: string): boolean => !patterns.includes(pattern);
  if (allow.includes('resolve')) return requiredWritePatterns(patterns).filter(isMissing);
  if (allow.includes('get')) return requiredReadPatterns(patterns).filter(isMissing);
  return [];
};

const upgradedRule = (rule: RuleDocument): RuleDocument => {
  const missing = missingPatterns(rule);
  return missing.length === 0 ? rule : { ...rule, on: [...patternsOf(rule), ...missing] };
};

export const upgradedPolicies = (document: PolicyDocument): PolicyDocument => ({
  ...document,
  policies: Object.fromEntries(
    Object.entries(document.policies).map(([name, rules]) => [name, rules.map(upgradedRule)]),
  ),
});
