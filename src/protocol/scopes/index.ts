/**
 * Scopes: the syntax of keys and patterns, and authorisation.
 *
 * Owns keys and patterns, the trie that matches them, the policy document and its compiled form, and revocations. Calls
 * no other module or library, and has no I/O, clock or state.
 *
 * Guarantees:
 * - A string is either a valid key or refused. Nothing is normalised.
 * - Substituting a variable never makes a pattern match more keys.
 * - A principal may do only what some policy allows and none denies.
 */
export * from './amounts.ts';
export * from './authors.ts';
export * from './binding-names.ts';
export * from './canonical-json.ts';
export { patternIntersection, consoleName, consolePrefix } from './cap.ts';
export * from './console-names.ts';
export * from './document.ts';
export * from './expectations.ts';
export * from './key-walks.ts';
export * from './open-secrets.ts';
export * from './own-policies.ts';
export * from './patterns.ts';
export * from './policies.ts';
export * from './policy-changes.ts';
export { missingPatterns, nodeWrittenKeys, upgradedPolicies } from './policy-upgrade.ts';
export * from './read-rights.ts';
export * from './revocations.ts';
export * from './roles.ts';
export * from './scope.ts';
export * from './segment-trie.ts';
export * from './sensitive-values.ts';
export { isPublishableName, planOfRunId, requestBytesMax } from './start-rule.ts';
export * from './token-claims.ts';
export * from './token-names.ts';
export * from './variable-sources.ts';
export { wideBindingProblems } from './wide-bindings.ts';
