/**
 * Scopes: the grammar of keys and patterns, and what a principal may do with which keys.
 *
 * It owns keys and patterns, the trie that finds the patterns of a key, the policy document and its compiled form, and
 * revocations. It calls no other room and no library, and has no I/O, no clock and no state of its own.
 *
 * Promises:
 * - A text is a valid key or is refused. Nothing is normalised.
 * - Putting in the value of a variable never makes a pattern match more keys.
 * - A principal may do only what a policy allows and none denies.
 */
export * from './amounts.ts';
export * from './authors.ts';
export * from './binding-names.ts';
export * from './canonical-json.ts';
export * from './document.ts';
export * from './expectations.ts';
export * from './key-walks.ts';
export * from './own-policies.ts';
export * from './patterns.ts';
export * from './policies.ts';
export * from './policy-changes.ts';
export * from './read-rights.ts';
export * from './revocations.ts';
export * from './scope.ts';
export * from './segment-trie.ts';
export * from './variable-sources.ts';
