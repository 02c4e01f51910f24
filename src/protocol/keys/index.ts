/**
 * The keys under which nodes, plans, orders, turns and waits are stored. Each is built and parsed here, and nowhere else.
 *
 * The keys are a stored format: policies, the Puppet module and stored data rely on them. Calls no other module.
 *
 * Guarantees:
 * - A parser returns the names that the key was built from, and undefined for a key of any other kind.
 * - A builder that is given `*` for a name returns the pattern for all such keys.
 */
export * from './full-store.ts';
export * from './managed.ts';
export * from './nodes.ts';
export * from './orders.ts';
export * from './plans.ts';
export * from './publications.ts';
export * from './questions.ts';
export * from './reruns.ts';
export * from './turns.ts';
export * from './waiting.ts';
